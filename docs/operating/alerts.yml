# Alarms for Prometheus, for a scrape job with the name "synod" for each cluster. docs/operate.md says what to do about each.
groups:
  - name: synod
    rules:
      - alert: SynodNoLeader
        expr: max by (job) (synod_leading) == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: The cluster {{ $labels.job }} has no leader and executes nothing
      - alert: SynodReplicaDown
        expr: up{job="synod"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The replica at {{ $labels.instance }} does not answer
      - alert: SynodDiskFull
        expr: synod_wal_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: The disk of the replica at {{ $labels.instance }} is full
      - alert: SynodStateDiverged
        expr: synod_state_divergences_total > 0
        labels: {severity: critical}
        annotations:
          summary: The replica at {{ $labels.instance }} found a peer with another state
      - alert: SynodNoVote
        expr: synod_voting == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The replica at {{ $labels.instance }} has no vote
      - alert: SynodLinkDown
        expr: synod_voters_unheard > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The replica at {{ $labels.instance }} does not hear {{ $value }} of the voters
      - alert: SynodBehind
        expr: max by (job) (synod_commit_index) - on (job) group_right () synod_commit_index > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The replica at {{ $labels.instance }} is {{ $value }} slots behind
      - alert: SynodLeaderChanges
        expr: sum by (job) (increase(synod_leaderships_total[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: The cluster {{ $labels.job }} changed its leader several times within 15 minutes
      - alert: SynodDiskSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(synod_stage_seconds_bucket{stage="persist"}[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The disk of the replica at {{ $labels.instance }} takes more than 100 ms for a write
      - alert: SynodSnapshotsFail
        expr: increase(synod_snapshots_failed_total[1h]) > 2 and increase(synod_snapshots_taken_total[1h]) == 0
        labels: {severity: warning}
        annotations:
          summary: The replica at {{ $labels.instance }} finishes no snapshot, so its log grows
      - alert: SynodClientsRefused
        expr: rate(synod_refused_busy_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Clients are told to come back later, because too much is waiting
      - alert: SynodPacketsDropped
        expr: rate(synod_udp_receive_dropped_total[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The kernel drops packets for the replica at {{ $labels.instance }}
      - alert: SynodCertificateExpires
        expr: synod_certificate_expires_seconds < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate of the replica at {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
      - alert: SynodFilesScarce
        expr: process_open_fds{job="synod"} / process_max_fds > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The replica at {{ $labels.instance }} has almost as many files open as it may
