# promtool test rules alerts_test.yml
#
# In each test a fault begins after five minutes. No alert may fire before it, and only the right
# one afterwards. Tests of per-node alerts include a second node that is healthy all the time.
rule_files: [alerts.yml]
evaluation_interval: 30s
tests:
  - name: NoQuorum
    interval: 30s
    input_series:
      - { series: 'timecoin_health{instance="a", check="quorum"}', values: '1x10 0x20' }
      - { series: 'timecoin_health{instance="b", check="quorum"}', values: '1x10 0x20' }
      - { series: 'timecoin_health{instance="a", check="tip"}', values: '1x12 0x18' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="NoQuorum"}', value: 1 }] }

  - name: NoQuorum does not fire if a single node is cut off
    interval: 30s
    input_series:
      - { series: 'timecoin_health{instance="a", check="quorum"}', values: '1x30' }
      - { series: 'timecoin_health{instance="b", check="quorum"}', values: '0x30' }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 12m, exp_samples: [] }

  - name: NoBlocks
    interval: 30s
    input_series:
      - { series: 'timecoin_health{instance="a", check="quorum"}', values: '1x30' }
      - { series: 'timecoin_health{instance="a", check="tip"}', values: '1x10 0x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="NoBlocks"}', value: 1 }] }

  - name: FinalityLost
    interval: 30s
    input_series:
      - { series: 'timecoin_finality_lost_total{instance="a"}', values: '0x10 1x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="FinalityLost"}', value: 1 }] }

  - name: ValidatorCheated, also after the evidence is in a block; not for what happened long ago
    interval: 30s
    input_series:
      - { series: 'timecoin_offenders{instance="a", state="accused"}', values: '0x10 1 0x20' }
      - { series: 'timecoin_offenders{instance="a", state="removed"}', values: '3x10 4x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="ValidatorCheated"}', value: 1 }] }

  - name: SlowFinality
    interval: 30s
    input_series:
      - { series: 'timecoin_transaction_finality_seconds_bucket{instance="a", le="0.05"}', values: '0+100x10 1000x40' }
      - { series: 'timecoin_transaction_finality_seconds_bucket{instance="a", le="5.0"}', values: '0+100x50' }
      - { series: 'timecoin_transaction_finality_seconds_bucket{instance="a", le="+Inf"}', values: '0+100x50' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{ labels: '{alertname="SlowFinality"}', value: 1 }] }

  - name: NodeDown
    interval: 30s
    input_series:
      - { series: 'up{job="timed", instance="bad"}', values: '1x10 0x20' }
      - { series: 'up{job="timed", instance="good"}', values: '1x30' }
      - { series: 'up{job="something else", instance="other"}', values: '0x30' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="NodeDown", instance="bad"}', value: 1 }] }

  - name: NoPeers
    interval: 30s
    input_series:
      - { series: 'timecoin_health{instance="bad", check="peers"}', values: '1x10 0x20' }
      - { series: 'timecoin_health{instance="good", check="peers"}', values: '1x30' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="NoPeers", instance="bad"}', value: 1 }] }

  - name: NodeBehind, but not while it catches up
    interval: 30s
    input_series:
      - { series: 'timecoin_blocks_behind{instance="bad"}', values: '0x10 0+20x30' }
      - { series: 'timecoin_blocks_behind{instance="good"}', values: '90000-500x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{ labels: '{alertname="NodeBehind", instance="bad"}', value: 1 }] }

  - name: ClockWrong
    interval: 30s
    input_series:
      - { series: 'timecoin_clock_offset_seconds{instance="bad"}', values: '0x10 -3x30' }
      - { series: 'timecoin_clock_offset_seconds{instance="good"}', values: '0.2x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{ labels: '{alertname="ClockWrong", instance="bad"}', value: 1 }] }

  - name: DiskFull, now or soon
    interval: 30s
    input_series:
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

  - name: SlowDisk
    interval: 30s
    input_series:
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
      - { series: 'timecoin_dropped_total{instance="bad", kind="gossip"}', values: '0x10 0+900x50' }
      - { series: 'timecoin_dropped_total{instance="good", kind="gossip"}', values: '0+30x60' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 25m, exp_samples: [{ labels: '{alertname="Overloaded", instance="bad"}', value: 1 }] }

  - name: NotSigning, but not for a validator that has no vote yet
    interval: 30s
    input_series:
      - { series: 'timecoin_own_signing{instance="bad", state="enabled"}', values: '1x10 0x30' }
      - { series: 'timecoin_own_weight_units{instance="bad"}', values: '1000x40' }
      - { series: 'timecoin_own_signing{instance="good", state="enabled"}', values: '0x40' }
      - { series: 'timecoin_own_weight_units{instance="good"}', values: '0x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{ labels: '{alertname="NotSigning", instance="bad"}', value: 1 }] }

  - name: MissedBlocks
    interval: 30s
    input_series:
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
      - { series: 'timecoin_watched_up{instance="a", name="bad"}', values: '1x10 0x30' }
      - { series: 'timecoin_watched_up{instance="a", name="good"}', values: '0x40' }
      - { series: 'timecoin_watched_up{instance="b", name="good"}', values: '1x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{ labels: '{alertname="WatchedValidatorDown", name="bad"}', value: 1 }] }

  - name: UpgradeNeeded
    interval: 30s
    input_series:
      - { series: 'timecoin_upgrade_needed{instance="bad"}', values: '0x10 1x30' }
      - { series: 'timecoin_upgrade_needed{instance="good"}', values: '0x40' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{ labels: '{alertname="UpgradeNeeded", instance="bad"}', value: 1 }] }
