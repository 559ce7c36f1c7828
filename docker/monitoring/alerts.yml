# ALERTS.md explains each alert, under its name.
# Check and try them: promtool check rules alerts.yml && promtool test rules alerts_test.yml
#
# Each alert has the labels `network` and `genesis_hash`, from `timecoin:node`. A node that restarts
# has no series for a moment; `last_over_time` keeps its alerts from ending then.
groups:
  - name: network
    rules:
      # The network of each node. A node that does not answer keeps its last one, or has none. After
      # a restart of Prometheus, series of a former network linger, so only the newest counts.
      - record: timecoin:node
        expr: >-
          group by (instance, network, genesis_hash) (
            topk by (instance) (1, timestamp(timecoin_build_info)) unless on (instance) up{job="timed"} == 0
            or on (instance) topk by (instance) (1, timestamp(timecoin:node)) and on (instance) last_over_time(up{job="timed"}[15m]))
          or on (instance) topk by (instance) (1, group by (instance, network) (up{job="timed"}))

      - record: timecoin:height
        expr: >-
          max by (network, genesis_hash) (
            last_over_time(timecoin_block_height[90s]) * on (instance) group_left (network, genesis_hash) timecoin:node)

      # The validators that are missing for the node that hears most weight. One that is far behind
      # knows only former validators.
      - record: timecoin:missing
        expr: >-
          group by (network, genesis_hash, validator, name) (
            timecoin_validator_missing * on (instance) group_left (network, genesis_hash) topk by (genesis_hash) (1,
              timecoin_heard_weight_units * on (instance) group_left (network, genesis_hash) timecoin:node
              unless on (instance) timecoin_blocks_behind > 10))

      # The name and contact of each validator, as most nodes report them. Only annotations read them:
      # as labels of an alert, they would restart it with every change.
      - record: timecoin:claim
        expr: >-
          topk by (genesis_hash, validator) (1, count by (genesis_hash, validator, name, contact) (
            timecoin_validator_info * on (instance) group_left (genesis_hash) timecoin:node))

      # The date of each archive's last block, plus a quarter of the time for which every node keeps
      # blocks. A target that does not answer keeps its date, unless it was last seen as no archive.
      # The six hours only bridge an outage of Prometheus, since the rule renews its own series.
      - record: timecoin:archive_due
        expr: >-
          max by (instance, network, genesis_hash) (
            (timecoin_block_timestamp_seconds + timecoin_retention_min_seconds / 4 and timecoin_archive == 1)
            * on (instance) group_left (network, genesis_hash) timecoin:node
            or on (instance) topk by (instance) (1, last_over_time(timecoin:archive_due[6h]))
            and on (instance) up{job="timed"} == 0 unless on (instance) last_over_time(timecoin_archive[6h]) == 0)

      - alert: NoQuorum
        expr: >-
          max by (network, genesis_hash) (
            (timecoin_health{check="quorum"} or last_over_time(timecoin_health{check="quorum"}[90s]) == 0)
            * on (instance) group_left (network, genesis_hash) timecoin:node) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Too few validators of {{ $labels.network }} are reachable, so no payment becomes final
          description: Bring back validators until more than two thirds of the voting weight is online.
          # Up to ten validators, or the one that the alert names. Each has its node if this Prometheus has
          # watched it. Names and contacts are foreign text: `%q` keeps them within their quotes, and the
          # closing word keeps right-to-left letters from taking the next key's digits along.
          missing: &missing >-
            {{ $only := "" }}{{ with $labels.name }}{{ $only = printf "and on (validator) timecoin_validator_missing{name=%q}" . }}{{ end }}
            {{- range $at, $one := printf "topk(10, timecoin:missing{genesis_hash=%q} %s)" $labels.genesis_hash $only | query | sortByLabel "name" }}
            {{- if $at }}, {{ end }}{{ $one.Labels.name }}
            {{- with printf "last_over_time(timecoin_own_validator_info{validator=%q}[1d])" $one.Labels.validator | query }} ({{ . | first | label "instance" }}){{ end }}
            {{- with printf "timecoin:claim{genesis_hash=%q, validator=%q}" $labels.genesis_hash $one.Labels.validator | query }}
            {{- $claim := (first .).Labels }}{{ $key := printf "%.12s" $claim.validator }} [
            {{- if ne $key $one.Labels.name }}key {{ $key }}, {{ end }}
            {{- with $claim.name }}name {{ printf "%q" . }}, {{ end }}
            {{- with $claim.contact }}contact {{ printf "%q" . }}, {{ end }}unverified]
            {{- end }}
            {{- end }}

      # A node reports an old block, and the greatest height stands still by the clock of Prometheus.
      # So neither a restart nor a wrong date decides. A node that is behind does not count.
      - alert: NoBlocks
        expr: >-
          timecoin:height <= timecoin:height offset 1m
          and on (genesis_hash) (
            min_over_time(timecoin_health{check="tip"}[90s]) * on (instance) group_left (network, genesis_hash) timecoin:node == 0
            unless on (instance) (
              changes(timecoin_block_height[90s]) > 0 or timecoin_blocks_behind > 1 or timecoin_health{check="database"} == 0))
          unless on (genesis_hash) ALERTS{alertname="NoQuorum", alertstate="firing"}
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.network }} has no block after {{ $value | printf "%.0f" }}, although enough validators are online'
          description: Run `timed validator status` on the validators that do not sign, and compare their versions.
          missing: *missing

      - alert: ThinMargin
        expr: >-
          max by (network, genesis_hash) (
            (timecoin_health{check="margin"} or last_over_time(timecoin_health{check="margin"}[90s]) == 0)
            * on (instance) group_left (network, genesis_hash) timecoin:node
            unless on (instance) timecoin_blocks_behind > 10) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: One more failure stops the network {{ $labels.network }}
          description: Bring back the missing validators. Until then, restart or upgrade no other one.
          missing: *missing

      - alert: FinalityLost
        expr: max_over_time(timecoin_finality_lost_total[5m]) * on (instance) group_left (network, genesis_hash) timecoin:node > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has a final payment that is in no block, so a third of the weight broke the rules'
          description: Stop delivering goods for payments that are in no block. Save the logs of all nodes, and talk to the operators of all validators.

      - alert: ValidatorCheated
        expr: >-
          max by (network, genesis_hash) (
            max_over_time(timecoin_offenders{state="accused"}[1h]) * on (instance) group_left (network, genesis_hash) timecoin:node) > 0
        labels: { severity: warning }
        annotations:
          summary: A validator of {{ $labels.network }} signed conflicting messages, and loses its vote
          description: "`time-cli masternodelist` shows which (offender). If it is yours, its key runs on two machines: stop one of them now."

      - alert: ValidatorCheated
        expr: timecoin_health{check="key"} * on (instance) group_left (network, genesis_hash) timecoin:node == 0
        labels: { severity: warning, cause: key elsewhere }
        annotations:
          summary: The validator key of {{ $labels.instance }} runs on another node too, and may get slashed
          description: "`timed validator status` names that node. Stop it if it is yours; otherwise the key has leaked (KEYS.md)."

      - alert: SlowFinality
        expr: >-
          histogram_quantile(0.95, sum by (network, genesis_hash, le) (
            rate(timecoin_transaction_finality_seconds_bucket[5m]) * on (instance) group_left (network, genesis_hash) timecoin:node)) > 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The 95th percentile of finality in {{ $labels.network }} is {{ $value | humanizeDuration }}'
          description: Check whether validators sign late (dashboard Network), and whether machines lack CPU or have a slow disk (dashboard My node).

  - name: node
    rules:
      - alert: NotWatched
        expr: absent(up{job="timed"}) or count by (instance) (up{job="timed"}) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            Outages may raise no alert: the job "timed" has
            {{ if $labels.instance }}{{ $value }} targets named {{ $labels.instance }}{{ else }}no target{{ end }}
          description: List the nodes in a scrape job of this name, each with an `instance` label of its own.

      - alert: NodeDown
        expr: up{job="timed"} * on (instance) group_left (network, genesis_hash) timecoin:node == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          description: Check that the process is running, and that metrics.listen matches the scrape target. If it exited, its log says why.

      - alert: Restarting
        expr: >-
          (changes(process_start_time_seconds{job="timed"}[15m]) >= 3 and changes(process_start_time_seconds{job="timed"}[5m]) > 0)
          * on (instance) group_left (network, genesis_hash) timecoin:node
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has restarted {{ $value }} times in 15 minutes'
          description: Read its log before each start. If the log ends without an error, the process was killed, usually for lack of memory.

      - alert: NoPeers
        expr: last_over_time(timecoin_health{check="peers"}[90s]) * on (instance) group_left (network, genesis_hash) timecoin:node == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is not connected to any other node'
          description: Check the bootstrap addresses, the firewall and the genesis file. The log names the cause for each address.

      - alert: NodeBehind
        expr: >-
          (timecoin_blocks_behind > 10 and deriv(timecoin_blocks_behind[5m]) >= 0)
          * on (instance) group_left (network, genesis_hash) timecoin:node
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is {{ $value }} blocks behind and is not catching up'
          description: Run `timed healthcheck`, and look at its connection, disk and CPU on the dashboard My node. Clients see old balances until it has caught up.

      # The date alone decides, unless a node that has peers and is level with them shows that the chain
      # stands still. An archive whose blocks' dates outrun the clock is catching up, and so outruns pruning.
      - alert: ArchiveBehind
        expr: >-
          timecoin:archive_due < time()
          unless timecoin:archive_due >= on (genesis_hash) group_left () max by (genesis_hash) (
            timecoin_block_timestamp_seconds * on (instance) group_left (genesis_hash) timecoin:node
            unless on (instance) (timecoin_blocks_behind > 1 or timecoin_health{check="peers"} == 0))
          unless on (instance) deriv(timecoin_block_timestamp_seconds[2m]) > 1.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The archive {{ $labels.instance }} is off or behind, and its peers may soon prune blocks that it lacks
          description: Start it, or run `timed healthcheck` there. Blocks that all its peers have pruned are lost to it.

      - alert: ArchiveIncomplete
        expr: last_over_time(timecoin_health{check="archive"}[90s]) * on (instance) group_left (network, genesis_hash) timecoin:node == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The archive {{ $labels.instance }} lacks old blocks
          description: "`timed healthcheck --verbose` says how to get them. Until then, it cannot show the payments in them."

      - alert: ClockWrong
        expr: abs(timecoin_clock_offset_seconds) * on (instance) group_left (network, genesis_hash) timecoin:node > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ $labels.instance }} differs by {{ $value | humanizeDuration }} from the validators' clocks
          description: Enable NTP (`timedatectl set-ntp true`). The node follows the correction.

      - alert: DiskFault
        expr: timecoin_health{check="database"} * on (instance) group_left (network, genesis_hash) timecoin:node == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} hangs, cannot be read, or has damaged the ledger
          description: "`timed healthcheck` names the directory or the file. Check the disk or the network volume behind it."

      - alert: DiskFault
        expr: >-
          (timecoin_damaged_blocks + increase(timecoin_mended_blocks_total[1h]))
          * on (instance) group_left (network, genesis_hash) timecoin:node > 0
        labels: { severity: critical, damaged: blocks }
        annotations:
          summary: The disk of {{ $labels.instance }} has damaged stored blocks
          description: Check the disk. The node fetches the blocks from its peers; `timed healthcheck --verbose` names those that are still missing.

      - alert: DiskFault
        expr: timecoin_health{check="files"} * on (instance) group_left (network, genesis_hash) timecoin:node == 0
        labels: { severity: critical, damaged: files }
        annotations:
          summary: Files of {{ $labels.instance }} were moved, replaced or deleted while it runs
          description: Before you restart the node, read `timed healthcheck --verbose`, which names the files and the remedy.

      - alert: DiskFull
        expr: >-
          timecoin_health{check="disk"} * on (instance) group_left (network, genesis_hash) timecoin:node == 0
          and on (instance) timecoin_disk_free_bytes >= 2e9
        for: 1m
        labels: { severity: critical, cause: other }
        annotations:
          summary: '{{ $labels.instance }} cannot create files, or the disk of its vote history is nearly full'
          description: "`timed healthcheck --verbose` names the directory. Free space or inodes there, but never delete the vote history."

      - alert: DiskFull
        expr: timecoin_disk_free_bytes * on (instance) group_left (network, genesis_hash) timecoin:node < 2e9
        for: 1m
        labels: { severity: critical }
        annotations: &disk_full
          summary: The disk of {{ $labels.instance }} is nearly full, with {{ $value | humanize1024 }}B free
          description: Free some space, or stop the node and move its data directory to a larger disk. A node that runs out of space stops without losing data.

      - alert: DiskFull
        expr: >-
          (timecoin_disk_free_bytes >= 2e9 < 2e10 and predict_linear(timecoin_disk_free_bytes[6h], 2 * 86400) < 0)
          * on (instance) group_left (network, genesis_hash) timecoin:node
        for: 10m
        labels: { severity: critical, forecast: two days }
        annotations: *disk_full

      - alert: SlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (rate(timecoin_journal_sync_seconds_bucket[5m])))
          * on (instance) group_left (network, genesis_hash) timecoin:node > 0.25
          and on (instance) timecoin_own_signing
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} needs {{ $value | humanizeDuration }} to write a vote to its disk'
          description: Use an SSD, and move other heavy writers away from it. The validator votes late until then.

      - alert: Overloaded
        expr: sum by (instance) (rate(timecoin_dropped_total[5m])) * on (instance) group_left (network, genesis_hash) timecoin:node > 10
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} drops {{ $value | humanize }} messages a second because its queues are full'
          description: Give the machine more CPU cores. If they are idle, its disk is too slow (dashboard My node).

      - alert: Overloaded
        expr: sum by (instance) (rate(timecoin_busy_refusals_total[5m])) * on (instance) group_left (network, genesis_hash) timecoin:node > 1
        for: 10m
        labels: { severity: warning, cause: busy }
        annotations:
          summary: '{{ $labels.instance }} refuses {{ $value | humanize }} payments a second as busy'
          description: If only this node refuses, give it more CPU cores, or a faster disk if its ledger backlog is high (dashboard My node). Otherwise the validators are at their limit.

  - name: validator
    rules:
      - alert: NotSigning
        expr: >-
          last_over_time(timecoin_own_signing{state="enabled"}[90s]) * on (instance) group_left (network, genesis_hash) timecoin:node == 0
          and on (instance) last_over_time(timecoin_own_weight_units[90s]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The validator of {{ $labels.instance }} is not signing and earns no rewards
          description: "`timed validator status` says why and what to do. Never start its key on a second machine."

      # The check fails for one epoch, which may be shorter or longer than five minutes.
      - alert: LosingWeight
        expr: >-
          group by (instance) (timecoin_health{check="weight"} == 0 or increase(timecoin_own_omitted_epochs_total[5m]) > 0)
          * on (instance) group_left (network, genesis_hash) timecoin:node
        labels: { severity: critical }
        annotations:
          summary: The validator of {{ $labels.instance }} loses weight although it is connected and signs
          description: No block of an epoch has its precommit. Check its disk, CPU and round-trip time; if they are fine, other validators may be excluding it, so tell their operators now.

      - alert: MissedBlocks
        expr: >-
          (sum by (instance) (increase(timecoin_own_blocks_total{result="missed"}[15m])) >= 3)
          / sum by (instance) (increase(timecoin_own_blocks_total[15m]))
          * on (instance) group_left (network, genesis_hash) timecoin:node > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The validator of {{ $labels.instance }} missed {{ $value | humanizePercentage }} of the last blocks
          description: It was offline, or signs too late to be rewarded. If it was running the whole time, check its disk, CPU and round-trip time on the dashboard My node.

      - alert: WatchedValidatorDown
        expr: max by (network, genesis_hash, name) (timecoin_watched_up * on (instance) group_left (network, genesis_hash) timecoin:node) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The validator {{ $labels.name }} is not voting
          description: The log of the watching node has the reason under this name. Check the validator's node, or tell its operator.
          missing: *missing

      - alert: UpgradeNeeded
        expr: timecoin_upgrade_needed * on (instance) group_left (network, genesis_hash) timecoin:node == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready for the next rules of the network"
          description: Its /healthz?verbose names the rule set and the date. Install a newer program before then, or the node stops following the chain.
