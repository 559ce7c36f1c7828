# promtool test rules alerts_test.yml
#
# In each test a fault begins after five minutes. No alert may fire before it, and only the right
# one afterwards. Tests of per-node alerts include a second node that is healthy all the time.
# The node `other` is of a second network. The fire drill causes the critical alerts with real events.
#
# The tests run with Prometheus 2 and 3. Only version 2 includes a sample at the very start of a range,
# so no expectation may depend on such a sample.
rule_files: [alerts.yml]
evaluation_interval: 30s
tests:
  - name: NoQuorum
    interval: 30s
    input_series:
      - &a { series: 'timecoin_build_info{instance="a", network="devnet", genesis_hash="1"}', values: '1x100' }
      - &b { series: 'timecoin_build_info{instance="b", network="devnet", genesis_hash="1"}', values: '1x100' }
      - &target { series: 'up{job="timed", instance="target"}', values: '1x100' }
      - { series: 'timecoin_health{instance="a", check="quorum"}', values: '1x10 0x20' }
      - { series: 'timecoin_health{instance="b", check="quorum"}', values: '1x10 0x20' }
      - { series: 'timecoin_health{instance="a", check="tip"}', values: '1x12 0x18' }
      - { series: 'timecoin_block_height{instance="a"}', values: '0+30x10 300x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="NoQuorum"}', value: 1 }] }

  - name: NoQuorum does not fire if a single node is cut off
    interval: 30s
    input_series:
      - *a
      - *b
      - *target
      - { series: 'timecoin_health{instance="a", check="quorum"}', values: '1x30' }
      - { series: 'timecoin_health{instance="b", check="quorum"}', values: '0x30' }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 12m, exp_samples: [] }

  - name: NoQuorum of one network beside a healthy one names the missing validators, also while its node restarts
    interval: 30s
    input_series:
      - *a
      - &other { series: 'timecoin_build_info{instance="other", network="devnet", genesis_hash="2"}', values: '1x100' }
      - *b
      - *target
      - { series: 'timecoin_health{instance="a", check="quorum"}', values: '1x10 0x9 stale 0x10' }
      - { series: 'timecoin_health{instance="other", check="quorum"}', values: '1x30' }
      - { series: 'timecoin_heard_weight_units{instance="a"}', values: '2x30' }
      - { series: 'timecoin_heard_weight_units{instance="other"}', values: '9x30' }
      - { series: 'timecoin_validator_missing{instance="a", validator="11", name="berlin"}', values: '_x11 1x20' }
      - { series: 'timecoin_validator_missing{instance="a", validator="22", name="222"}', values: '_x11 1x20' }
      - { series: 'timecoin_validator_missing{instance="other", validator="33", name="333"}', values: '1x30' }
      - { series: 'timecoin_own_validator_info{instance="b", validator="22"}', values: '1x10 stale' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, genesis_hash) (ALERTS{alertstate="firing"})', eval_time: 10m30s, exp_samples: [{ labels: '{alertname="NoQuorum", genesis_hash="1"}', value: 1 }] }
    alert_rule_test:
      - alertname: NoQuorum
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, network: devnet, genesis_hash: "1" }
            exp_annotations:
              summary: Too few validators of devnet are reachable, so no payment becomes final
              description: Bring back validators until more than two thirds of the voting weight is online.
              missing: 222 (b), berlin

  - name: Names stay text beside their keys, and neither restart nor double an alert when they appear, differ or change
    interval: 30s
    input_series:
      - *a
      - *b
      - { series: 'timecoin_build_info{instance="c", network="devnet", genesis_hash="1"}', values: '1x100' }
      - *other
      - *target
      - { series: 'timecoin_health{instance="a", check="margin"}', values: '1x10 0x20' }
      - { series: 'timecoin_watched_up{instance="a", name="berlin"}', values: '1x10 0x20' }
      - { series: 'timecoin_heard_weight_units{instance="a"}', values: '2x30' }
      - { series: 'timecoin_validator_missing{instance="a", validator="111111111111ff", name="berlin"}', values: '_x11 1x20' }
      - { series: 'timecoin_validator_missing{instance="a", validator="222222222222ff", name="222222222222"}', values: '_x11 1x20' }
      - { series: 'timecoin_validator_missing{instance="a", validator="333333333333ff", name="333333333333"}', values: '_x11 1x20' }
      - { series: 'timecoin_validator_info{instance="a", validator="111111111111ff", contact="ops@example.org"}', values: '1x30' }
      - { series: 'timecoin_validator_info{instance="a", validator="222222222222ff", name="old"}', values: '_x12 1x20' }
      - { series: 'timecoin_validator_info{instance="b", validator="222222222222ff", name="old"}', values: '_x12 1 stale' }
      - { series: 'timecoin_validator_info{instance="b", validator="222222222222ff", name="<b>\"$1 {{ 1 }} \u202eשלום", contact="x"}', values: '_x13 1x20' }
      - { series: 'timecoin_validator_info{instance="c", validator="222222222222ff", name="<b>\"$1 {{ 1 }} \u202eשלום", contact="x"}', values: '_x14 1x20' }
      - { series: 'timecoin_validator_info{instance="other", validator="333333333333ff", name="of another network"}', values: '1x30' }
    alert_rule_test:
      - alertname: ThinMargin
        eval_time: 7m30s
        exp_alerts:
          - exp_labels: { severity: critical, network: devnet, genesis_hash: "1" }
            exp_annotations:
              summary: One more failure stops the network devnet
              description: Bring back the missing validators. Until then, restart or upgrade no other one.
              missing: >-
                222222222222 [name "<b>\"$1 {{ 1 }} \u202eשלום", contact "x", unverified], 333333333333,
                berlin [key 111111111111, contact "ops@example.org", unverified]
      - alertname: WatchedValidatorDown
        eval_time: 7m30s
        exp_alerts:
          - exp_labels: { severity: warning, network: devnet, genesis_hash: "1", name: berlin }
            exp_annotations:
              summary: The validator berlin is not voting
              description: The log of the watching node has the reason under this name. Check the validator's node, or tell its operator.
              missing: berlin [key 111111111111, contact "ops@example.org", unverified]

  - name: NoBlocks
    interval: 30s
    input_series:
      - *a
      - *target
      - { series: 'timecoin_health{instance="a", check="quorum"}', values: '1x30' }
      - { series: 'timecoin_health{instance="a", check="tip"}', values: '1x10 0x20' }
      - { series: 'timecoin_block_height{instance="a"}', values: '0+30x8 240x22' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="NoBlocks"}', value: 1 }] }

  - name: NoBlocks of one network, also when a node passes its check after a restart; it ends with a block
    interval: 30s
    input_series:
      - *a
      - *b
      - *other
      - *target
      - { series: 'timecoin_health{instance="a", check="tip"}', values: '1x10 0x10 1x10' }
      - { series: 'timecoin_health{instance="b", check="tip"}', values: '1x10 0x10 stale 0x10' }
      - { series: 'timecoin_health{instance="other", check="tip"}', values: '1x40' }
      - { series: 'timecoin_block_height{instance="b"}', values: '0+30x8 240x12 stale 240x6 270+30x5' }
      - { series: 'timecoin_block_height{instance="other"}', values: '0+30x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, genesis_hash) (ALERTS{alertstate="firing"})', eval_time: 11m, exp_samples: [{ labels: '{alertname="NoBlocks", genesis_hash="1"}', value: 1 }] }
      - { expr: 'count by (alertname, genesis_hash) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: [{ labels: '{alertname="NoBlocks", genesis_hash="1"}', value: 1 }] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [] }

  - name: NoBlocks does not fire for a wrong date, or for a node that is behind a slow chain
    interval: 30s
    input_series:
      - *a
      - *other
      - *target
      - { series: 'timecoin_health{instance="a", check="tip"}', values: '0x30' }
      - { series: 'timecoin_block_height{instance="a"}', values: '0+30x30' }
      - { series: 'timecoin_health{instance="other", check="tip"}', values: '0x30' }
      - { series: 'timecoin_block_height{instance="other"}', values: '7x30' }
      - { series: 'timecoin_blocks_behind{instance="other"}', values: '5x30' }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 12m, exp_samples: [] }

  - name: NoBlocks does not fire for a node that has just caught up with a slow chain
    interval: 30s
    input_series:
      - *a
      - *b
      - *target
      - { series: 'timecoin_block_height{instance="a"}', values: '7x30' }
      - { series: 'timecoin_block_height{instance="b"}', values: '_x10 0 7x19' }
      - { series: 'timecoin_health{instance="b", check="tip"}', values: '_x10 0 1x19' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 5m30s, exp_samples: [] }
      - { expr: 'ALERTS', eval_time: 6m, exp_samples: [] }

  - name: ThinMargin, whatever a node that is far behind says, but not during a short restart
    interval: 30s
    input_series:
      - *b
      - { series: 'timecoin_health{instance="b", check="margin"}', values: '1x30' }
      - { series: 'timecoin_blocks_behind{instance="b"}', values: '9000-100x30' }
      - *a
      - *other
      - *target
      - { series: 'timecoin_health{instance="a", check="margin"}', values: '1x2 0 0 1x5 0x20' }
      - { series: 'timecoin_health{instance="other", check="margin"}', values: '1x30' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m30s, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, genesis_hash) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{ labels: '{alertname="ThinMargin", genesis_hash="1"}', value: 1 }] }

  - name: FinalityLost
    interval: 30s
    input_series:
      - *a
      - *target
      - { series: 'timecoin_finality_lost_total{instance="a"}', values: '0x10 1x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="FinalityLost"}', value: 1 }] }

  - name: ValidatorCheated, also after the evidence is in a block; not for what happened long ago
    interval: 30s
    input_series:
      - *a
      - *target
      - { series: 'timecoin_offenders{instance="a", state="accused"}', values: '0x10 1 0x20' }
      - { series: 'timecoin_offenders{instance="a", state="removed"}', values: '3x10 4x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="ValidatorCheated"}', value: 1 }] }

  - name: SlowFinality
    interval: 30s
    input_series:
      - *a
      - *target
      - { series: 'timecoin_transaction_finality_seconds_bucket{instance="a", le="0.05"}', values: '0+100x10 1000x40' }
      - { series: 'timecoin_transaction_finality_seconds_bucket{instance="a", le="5.0"}', values: '0+100x50' }
      - { series: 'timecoin_transaction_finality_seconds_bucket{instance="a", le="+Inf"}', values: '0+100x50' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{ labels: '{alertname="SlowFinality"}', value: 1 }] }

  - name: NodeDown
    interval: 30s
    input_series:
      - &bad { series: 'timecoin_build_info{instance="bad", network="devnet", genesis_hash="1"}', values: '1x100' }
      - &good { series: 'timecoin_build_info{instance="good", network="devnet", genesis_hash="1"}', values: '1x100' }
      - { series: 'up{job="timed", instance="bad"}', values: '1x10 0x20' }
      - { series: 'up{job="timed", instance="good"}', values: '1x30' }
      - { series: 'up{job="something else", instance="other"}', values: '0x30' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="NodeDown", instance="bad"}', value: 1 }] }

  - name: NodeDown keeps the network of a node for hours, and needs none
    interval: 30s
    input_series:
      - { series: 'up{job="timed", instance="gone"}', values: '1x10 0x400' }
      - { series: 'timecoin_build_info{instance="gone", network="devnet", genesis_hash="1"}', values: '1x10 stale' }
      - { series: 'up{job="timed", instance="never"}', values: '0x400' }
    promql_expr_test:
      - expr: 'count by (instance, genesis_hash) (ALERTS{alertname="NodeDown", alertstate="firing"})'
        eval_time: 3h
        exp_samples: [{ labels: '{instance="gone", genesis_hash="1"}', value: 1 }, { labels: '{instance="never"}', value: 1 }]

  - name: NodeDown names the new network while a series of the former one lingers
    interval: 30s
    input_series:
      - { series: 'up{job="timed", instance="a"}', values: '1x4 0x10' }
      - { series: 'timecoin_build_info{instance="a", network="devnet", genesis_hash="1"}', values: '1x2' }
      - { series: 'timecoin_build_info{instance="a", network="devnet", genesis_hash="2"}', values: '_x3 1 1 stale' }
    promql_expr_test:
      - { expr: 'count by (genesis_hash) (ALERTS{alertname="NodeDown", alertstate="firing"})', eval_time: 4m, exp_samples: [{ labels: '{genesis_hash="2"}', value: 1 }] }

  - name: NotWatched without a target
    interval: 30s
    input_series:
      - { series: 'up{job="timed", instance="gone"}', values: '1x10 stale' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{ labels: '{alertname="NotWatched"}', value: 1 }] }

  - name: NotWatched with two targets of one name
    interval: 30s
    input_series:
      - *a
      - { series: 'up{job="timed", instance="a", site="1"}', values: '1x30' }
      - { series: 'up{job="timed", instance="a", site="2"}', values: '_x10 1x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{ labels: '{alertname="NotWatched", instance="a"}', value: 1 }] }

  - name: Restarting, but not for two restarts
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'process_start_time_seconds{job="timed", instance="bad"}', values: '1x10 2+1x5 7x30' }
      - { series: 'process_start_time_seconds{job="timed", instance="good"}', values: '1x10 2 3x40' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{ labels: '{alertname="Restarting", instance="bad"}', value: 1 }] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: [] }

  - name: DiskFault for damaged blocks
    interval: 1m
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_damaged_blocks{instance="bad"}', values: '0x5 2x4 0x100' }
      - { series: 'timecoin_mended_blocks_total{instance="bad"}', values: '0x10 2x100' }
      - { series: 'timecoin_damaged_blocks{instance="good"}', values: '0x110' }
      - { series: 'timecoin_mended_blocks_total{instance="good"}', values: '5x110' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: &damaged [{ labels: '{alertname="DiskFault", instance="bad"}', value: 1 }] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: *damaged }
      - { expr: 'count(ALERTS{alertname="DiskFault"})', eval_time: 80m, exp_samples: [] }

  - name: DiskFault
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_health{instance="bad", check="database"}', values: '1x10 0x20' }
      - { series: 'timecoin_health{instance="good", check="database"}', values: '1x30' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{ labels: '{alertname="DiskFault", instance="bad"}', value: 1 }] }

  - name: Moved files, exhausted inodes and a copied key
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_health{instance="bad", check="files"}', values: '_x10 0x20' }
      - { series: 'timecoin_health{instance="bad", check="key"}', values: '_x10 0x20' }
      - { series: 'timecoin_health{instance="bad", check="disk"}', values: '1x10 0x20' }
      - { series: 'timecoin_disk_free_bytes{instance="bad"}', values: '5e10x30' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [] }
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="DiskFault", instance="bad"}', value: 1 }
          - { labels: '{alertname="DiskFull", instance="bad"}', value: 1 }
          - { labels: '{alertname="ValidatorCheated", instance="bad"}', value: 1 }

  - name: NoPeers
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_health{instance="bad", check="peers"}', values: '1x10 0x20' }
      - { series: 'timecoin_health{instance="good", check="peers"}', values: '1x30' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="NoPeers", instance="bad"}', value: 1 }] }

  - name: NodeBehind, but not while it catches up
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_blocks_behind{instance="bad"}', values: '0x10 0+20x30' }
      - { series: 'timecoin_blocks_behind{instance="good"}', values: '90000-500x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{ labels: '{alertname="NodeBehind", instance="bad"}', value: 1 }] }

  - name: ArchiveBehind for one that is stuck and one that is off for hours, but not for one that is level or no archive any more
    interval: 1m
    input_series:
      - { series: 'timecoin_build_info{instance="level", network="devnet", genesis_hash="1"}', values: '1x420' }
      - { series: 'timecoin_archive{instance="level"}', values: '1x420' }
      - { series: 'timecoin_retention_min_seconds{instance="level"}', values: '7200x420' }
      - { series: 'timecoin_block_timestamp_seconds{instance="level"}', values: '0+60x420' }
      - { series: 'timecoin_build_info{instance="stuck", network="devnet", genesis_hash="1"}', values: '1x420' }
      - { series: 'timecoin_archive{instance="stuck"}', values: '1x420' }
      - { series: 'timecoin_retention_min_seconds{instance="stuck"}', values: '7200x420' }
      - { series: 'timecoin_block_timestamp_seconds{instance="stuck"}', values: '0+60x5 300x40 300+600x3 3060+60x369' }
      - &off_up { series: 'up{job="timed", instance="off"}', values: '1x5 0x420' }
      - &off_network { series: 'timecoin_build_info{instance="off", network="devnet", genesis_hash="1"}', values: '1x5 stale' }
      - &off_archive { series: 'timecoin_archive{instance="off"}', values: '1x5 stale' }
      - &off_retention { series: 'timecoin_retention_min_seconds{instance="off"}', values: '7200x5 stale' }
      - &off_date { series: 'timecoin_block_timestamp_seconds{instance="off"}', values: '0+60x5 stale' }
      - { series: 'up{job="timed", instance="former"}', values: '1x5 0x420' }
      - { series: 'timecoin_build_info{instance="former", network="devnet", genesis_hash="1"}', values: '1x5 stale' }
      - { series: 'timecoin_archive{instance="former"}', values: '1x3 0 0 stale' }
      - { series: 'timecoin_retention_min_seconds{instance="former"}', values: '7200x5 stale' }
      - { series: 'timecoin_block_timestamp_seconds{instance="former"}', values: '0+60x5 stale' }
    promql_expr_test:
      - { expr: &behind 'count by (instance, genesis_hash) (ALERTS{alertname="ArchiveBehind", alertstate="firing"})', eval_time: 35m, exp_samples: [] }
      - expr: *behind
        eval_time: 37m
        exp_samples: [&off { labels: '{instance="off", genesis_hash="1"}', value: 1 }, { labels: '{instance="stuck", genesis_hash="1"}', value: 1 }]
      # The stuck one is still 33 minutes behind, but catches up.
      - { expr: *behind, eval_time: 48m, exp_samples: [*off] }
      - { expr: *behind, eval_time: 7h, exp_samples: [*off] }

  - name: ArchiveBehind does not fire while the chain is halted, but once it goes on
    interval: 1m
    input_series:
      - *off_up
      - *off_network
      - *off_archive
      - *off_retention
      - *off_date
      - *a
      - { series: 'timecoin_archive{instance="a"}', values: '1x70' }
      - { series: 'timecoin_retention_min_seconds{instance="a"}', values: '7200x70' }
      - { series: 'timecoin_block_timestamp_seconds{instance="a"}', values: '0+60x10 600x49 3660+60x9' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="ArchiveBehind"}', eval_time: 60m, exp_samples: [] }
      - { expr: *behind, eval_time: 65m, exp_samples: [*off] }

  - name: ArchiveBehind goes by the date if no node knows the state of its chain
    interval: 1m
    input_series:
      - *off_up
      - *off_network
      - *off_archive
      - *off_retention
      - *off_date
      - *a
      - { series: 'timecoin_block_timestamp_seconds{instance="a"}', values: '300x40' }
      - { series: 'timecoin_health{instance="a", check="peers"}', values: '0x40' }
      - *b
      - { series: 'timecoin_block_timestamp_seconds{instance="b"}', values: '300x40' }
      - { series: 'timecoin_blocks_behind{instance="b"}', values: '0+60x40' }
      - *other
      - { series: 'timecoin_block_timestamp_seconds{instance="other"}', values: '300x40' }
    promql_expr_test:
      - { expr: *behind, eval_time: 35m, exp_samples: [] }
      - { expr: *behind, eval_time: 37m, exp_samples: [*off] }

  - name: ArchiveIncomplete, until it has the blocks
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_health{instance="bad", check="archive"}', values: '_x10 0x20 stale' }
      - { series: 'timecoin_health{instance="good", check="history"}', values: '1x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="ArchiveIncomplete", instance="bad"}', value: 1 }] }
      - { expr: 'ALERTS', eval_time: 18m, exp_samples: [] }

  - name: ClockWrong
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_clock_offset_seconds{instance="bad"}', values: '0x10 -3x30' }
      - { series: 'timecoin_clock_offset_seconds{instance="good"}', values: '0.2x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{ labels: '{alertname="ClockWrong", instance="bad"}', value: 1 }] }

  - name: DiskFull, now or soon
    interval: 30s
    input_series:
      - &full { series: 'timecoin_build_info{instance="full", network="devnet", genesis_hash="1"}', values: '1x100' }
      - &soon { series: 'timecoin_build_info{instance="soon", network="devnet", genesis_hash="1"}', values: '1x100' }
      - *good
      - *target
      - { series: 'timecoin_disk_free_bytes{instance="full"}', values: '9e9x10 1e9x40' }
      - { series: 'timecoin_disk_free_bytes{instance="soon"}', values: '1.9e10x10 1.9e10-1e8x40' }
      - { series: 'timecoin_disk_free_bytes{instance="good"}', values: '9e10-2e8x50' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="DiskFull", instance="full"}', value: 1 }
          - { labels: '{alertname="DiskFull", instance="soon"}', value: 1 }

  - name: SlowDisk, but not of a follower, which writes no votes
    interval: 30s
    input_series:
      - *a
      - { series: 'timecoin_journal_sync_seconds_bucket{instance="a", le="0.5"}', values: '0+1x60' }
      - { series: 'timecoin_journal_sync_seconds_bucket{instance="a", le="+Inf"}', values: '0+1x60' }
      - { series: 'timecoin_own_signing{instance="bad", state="enabled"}', values: '1x60' }
      - { series: 'timecoin_own_signing{instance="good", state="enabled"}', values: '1x60' }
      - *bad
      - *good
      - *target
      - { series: 'timecoin_journal_sync_seconds_bucket{instance="bad", le="0.005"}', values: '0+90x10 900x50' }
      - { series: 'timecoin_journal_sync_seconds_bucket{instance="bad", le="0.5"}', values: '0+90x60' }
      - { series: 'timecoin_journal_sync_seconds_bucket{instance="bad", le="+Inf"}', values: '0+90x60' }
      - { series: 'timecoin_journal_sync_seconds_bucket{instance="good", le="0.005"}', values: '0+90x60' }
      - { series: 'timecoin_journal_sync_seconds_bucket{instance="good", le="+Inf"}', values: '0+90x60' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 25m, exp_samples: [{ labels: '{alertname="SlowDisk", instance="bad"}', value: 1 }] }

  - name: Overloaded
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_dropped_total{instance="bad", kind="gossip"}', values: '0x10 0+900x50' }
      - { series: 'timecoin_dropped_total{instance="good", kind="gossip"}', values: '0+30x60' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 25m, exp_samples: [{ labels: '{alertname="Overloaded", instance="bad"}', value: 1 }] }

  - name: Overloaded by payments, but not after one burst
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_busy_refusals_total{instance="bad"}', values: '0x10 0+900x50' }
      - { series: 'timecoin_busy_refusals_total{instance="good"}', values: '0x44 9000x16' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 25m, exp_samples: [{ labels: '{alertname="Overloaded", instance="bad"}', value: 1 }] }

  - name: NotSigning, but not for a validator that has no vote yet
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_own_signing{instance="bad", state="enabled"}', values: '1x10 0x30' }
      - { series: 'timecoin_own_weight_units{instance="bad"}', values: '1000x40' }
      - { series: 'timecoin_own_signing{instance="good", state="enabled"}', values: '0x40' }
      - { series: 'timecoin_own_weight_units{instance="good"}', values: '0x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{ labels: '{alertname="NotSigning", instance="bad"}', value: 1 }] }

  - name: LosingWeight, but not for a validator that has returned and still loses its last steps
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_own_omitted_epochs_total{instance="bad"}', values: '0x10 1x90' }
      - { series: 'timecoin_own_omitted_epochs_total{instance="good"}', values: '2 _x4 0x95' }
      - { series: 'timecoin_own_weight_units{instance="good"}', values: '6000 _x4 5000x10 4000x84' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{ labels: '{alertname="LosingWeight", instance="bad"}', value: 1 }] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 40m, exp_samples: [] }

  - name: MissedBlocks
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_own_blocks_total{instance="bad", result="signed"}', values: '0+30x10 300+10x40' }
      - { series: 'timecoin_own_blocks_total{instance="bad", result="missed"}', values: '0x10 0+20x40' }
      - { series: 'timecoin_own_blocks_total{instance="good", result="signed"}', values: '0+30x50' }
      - { series: 'timecoin_own_blocks_total{instance="good", result="missed"}', values: '0+1x50' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{ labels: '{alertname="MissedBlocks", instance="bad"}', value: 1 }] }

  - name: WatchedValidatorDown, but not while another node sees it vote
    interval: 30s
    input_series:
      - *a
      - *b
      - *target
      - { series: 'timecoin_watched_up{instance="a", name="bad"}', values: '1x10 0x30' }
      - { series: 'timecoin_watched_up{instance="a", name="good"}', values: '0x40' }
      - { series: 'timecoin_watched_up{instance="b", name="good"}', values: '1x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{ labels: '{alertname="WatchedValidatorDown", name="bad"}', value: 1 }] }

  - name: UpgradeNeeded
    interval: 30s
    input_series:
      - *bad
      - *good
      - *target
      - { series: 'timecoin_upgrade_needed{instance="bad"}', values: '0x10 1x30' }
      - { series: 'timecoin_upgrade_needed{instance="good"}', values: '0x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{ labels: '{alertname="UpgradeNeeded", instance="bad"}', value: 1 }] }
