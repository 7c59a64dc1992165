# `promtool test rules alerts-test.yml`: alarms come when they should, and not before.
rule_files: [alerts.yml]
evaluation_interval: 10s
tests:
  - interval: 10s
    input_series:
      - {series: 'synod_leading{job="synod", instance="a"}', values: '1x6 0x60'}
      - {series: 'synod_leading{job="synod", instance="b"}', values: '0x20 1x60'}
      - {series: 'synod_commit_index{job="synod", instance="a"}', values: '0+1000x100'}
      - {series: 'synod_commit_index{job="synod", instance="b"}', values: '0x100'}
      - {series: 'synod_stage_seconds_bucket{job="synod", instance="a", stage="persist", le="0.131072"}', values: '0x100'}
      - {series: 'synod_stage_seconds_bucket{job="synod", instance="a", stage="persist", le="0.262144"}', values: '0+10x100'}
      - {series: 'synod_stage_seconds_bucket{job="synod", instance="a", stage="persist", le="+Inf"}', values: '0+10x100'}
      - {series: 'synod_snapshots_failed_total{job="synod", instance="a"}', values: '0+1x100'}
      - {series: 'synod_snapshots_taken_total{job="synod", instance="a"}', values: '7x100'}
      - {series: 'synod_snapshots_failed_total{job="synod", instance="b"}', values: '0+1x100'}
      - {series: 'synod_snapshots_taken_total{job="synod", instance="b"}', values: '0+1x100'}
    alert_rule_test:
      - eval_time: 5m
        alertname: SynodSnapshotsFail
        exp_alerts:
          - exp_labels: {job: synod, instance: a, severity: warning}
            exp_annotations: {summary: 'The replica at a finishes no snapshot, so its log grows'}
      - {eval_time: 1m, alertname: SynodNoLeader}
      - eval_time: 2m
        alertname: SynodNoLeader
        exp_alerts:
          - exp_labels: {job: synod, severity: critical}
            exp_annotations: {summary: The cluster synod has no leader and executes nothing}
      - {eval_time: 4m, alertname: SynodNoLeader}
      - {eval_time: 4m, alertname: SynodBehind}
      - eval_time: 8m
        alertname: SynodBehind
        exp_alerts:
          - exp_labels: {job: synod, instance: b, severity: warning}
            exp_annotations: {summary: The replica at b is 48000 slots behind}
      - eval_time: 12m
        alertname: SynodDiskSlow
        exp_alerts:
          - exp_labels: {job: synod, instance: a, severity: warning}
            exp_annotations: {summary: The disk of the replica at a takes more than 100 ms for a write}
