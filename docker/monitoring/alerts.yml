# Each alert says what is wrong and what to do; ALERTS.md has more on each, by its name.
# Check and try them: promtool check rules alerts.yml && promtool test rules alerts_test.yml
groups:
  - name: network
    rules:
      - alert: NoQuorum
        expr: max(timecoin_health{check="quorum"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Too few validators can be heard, so no payment becomes final
          description: Bring back validators until more than two thirds of the voting weight is there. The node's /readyz names those that are missing.

      - alert: NoBlocks
        expr: max(timecoin_health{check="tip"}) == 0 and max(timecoin_health{check="quorum"}) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No new block, although enough validators are there
          description: Look for validators that do not sign (alert NotSigning, and participation in `time-cli masternodelist`), and compare their versions.

      - alert: FinalityLost
        expr: max(increase(timecoin_finality_lost_total[1h])) > 0
        labels: { severity: critical }
        annotations:
          summary: A final payment is in no block, so validators with a third of the weight broke the rules
          description: Stop delivering goods for payments that are in no block. Save the logs of all nodes, and talk to the operators of all validators.

      - alert: ValidatorCheated
        expr: max(max_over_time(timecoin_offenders{state="accused"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: A validator signed messages that contradict each other, and loses its vote
          description: "`time-cli masternodelist` shows which (offender). If it is yours, its key runs on two machines: stop one of them now."

      - alert: SlowFinality
        expr: histogram_quantile(0.95, sum by (le) (rate(timecoin_transaction_finality_seconds_bucket[5m]))) > 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizeDuration }} until 95 % of the payments are final'
          description: See whether validators sign late (dashboard Network), and whether machines lack CPU or have a slow disk (dashboard My node).

  - name: node
    rules:
      - alert: NodeDown
        expr: up{job="timed"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          description: Is the process running, and does it listen where Prometheus looks for it (metrics.listen)? Its log says why it ended.

      - alert: NoPeers
        expr: timecoin_health{check="peers"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has no connection with any other node'
          description: Check the bootstrap addresses, the firewall and the genesis file. The log names the cause for each address.

      - alert: NodeBehind
        expr: timecoin_blocks_behind > 10 and deriv(timecoin_blocks_behind[5m]) >= 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is {{ $value }} blocks behind and does not catch up'
          description: Look at its connection, disk and CPU on the dashboard My node. Clients see an old state of the chain until it has caught up.

      - alert: ClockWrong
        expr: abs(timecoin_clock_offset_seconds) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ $labels.instance }} differs by {{ $value | humanizeDuration }} from those of the validators
          description: Switch on NTP (`timedatectl set-ntp true`). The node follows the correction.

      - alert: DiskFull
        expr: >-
          timecoin_disk_free_bytes < 2e9
          or timecoin_disk_free_bytes < 2e10 and predict_linear(timecoin_disk_free_bytes[6h], 2 * 86400) < 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is full soon, {{ $value | humanize1024 }}B are left
          description: Make room, or stop the node and move its data directory to a larger disk. A node without room stops, and loses nothing.

      - alert: SlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(timecoin_journal_sync_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} needs {{ $value | humanizeDuration }} to write a vote to its disk'
          description: Use an SSD, and move away whatever else writes much on it. The validator votes late until then.

      - alert: Overloaded
        expr: sum by (instance) (rate(timecoin_dropped_total[5m])) > 10
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} drops {{ $value | humanize }} messages a second because its queues are full'
          description: Give the machine more CPU cores. If they are idle, its disk is too slow (dashboard My node).

  - name: validator
    rules:
      - alert: NotSigning
        expr: timecoin_own_signing{state="enabled"} == 0 and on (instance) timecoin_own_weight_units > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The validator of {{ $labels.instance }} signs nothing and earns nothing
          description: Its /healthz?verbose says why and what to do. Never start its key on a second machine.

      - alert: MissedBlocks
        expr: >-
          sum by (instance) (increase(timecoin_own_blocks_total{result="missed"}[15m]))
          / sum by (instance) (increase(timecoin_own_blocks_total[15m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The validator of {{ $labels.instance }} missed {{ $value | humanizePercentage }} of the last blocks
          description: It signs too late to be rewarded. Look at its disk, CPU and round-trip time on the dashboard My node.

      - alert: WatchedValidatorDown
        expr: max by (name) (timecoin_watched_up) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The validator {{ $labels.name }} is not voting
          description: The log of the watching node has the reason under this name. Check the validator's node, or tell its operator.

      - alert: UpgradeNeeded
        expr: timecoin_upgrade_needed == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready for the next rules of the network"
          description: Its /healthz?verbose names the rule set and the date. Install a newer program before then, or the node holds.
