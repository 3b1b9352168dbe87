# Prometheus alert rules. Prometheus must scrape /metrics on the brokers (weir.admin.listener), on weir dlq serve,
# on the Connect workers, on weir mirror run and on weir backup run.
groups:
  - name: weir-dead-letters
    rules:
      - alert: NewKindOfFailure
        expr: weir_dlq_kind_age_seconds < 900
        labels: {severity: warning}
        annotations:
          summary: 'Records are failing for a new reason: {{ $labels.class }}'
          description: 'Inspect them with: weir dlq groups, or weir dlq list --kind {{ $labels.fingerprint }}'
      - alert: OldDeadLetters
        expr: weir_dlq_oldest_open_age_seconds > 86400
        labels: {severity: warning}
        annotations:
          summary: 'Dead letters in {{ $labels.topic }} have been unresolved for {{ $value | humanizeDuration }}'
          description: 'Replay them (weir dlq replay), or mark them as resolved (weir dlq resolve).'
      - alert: ManyDeadLetters
        expr: sum by (origin) (rate(weir_dlq_letters_total{origin!=""}[10m])) / on (origin) rate(weir_dlq_origin_records_total[10m]) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the records in {{ $labels.origin }} are becoming dead letters'
          description: 'Find the cause with: weir dlq groups --origin {{ $labels.origin }}'
      - alert: ShareDeadLettersFail
        expr: rate(weir_share_dead_letter_errors_total[1m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot write the dead letters of a share group, so that group will stop'
          description: 'The log of the broker names the group and the cause.'
  - name: weir-mirrors
    rules:
      - alert: MirrorIsStale
        expr: max by (mirror) (weir_mirror_lag_seconds) > 60 unless on (mirror) weir_mirror_paused == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind its source'
          description: 'A failover would lose that much. Find the topics with: weir mirror describe {{ $labels.mirror }}'
      - alert: MirrorLags
        expr: max by (mirror, topic) (weir_mirror_lag_records) > 100000 unless on (mirror) weir_mirror_paused == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} is {{ $value }} records behind in {{ $labels.topic }}'
          description: 'Check its rate limit and its partitions with: weir mirror describe {{ $labels.mirror }}'
      - alert: MirrorPartitionsStopped
        expr: max by (mirror, topic) (weir_mirror_stopped_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} has stopped copying {{ $value }} partitions of {{ $labels.topic }}'
          description: 'They do not resume by themselves. See why, and what to do, with: weir mirror describe {{ $labels.mirror }}'
      - alert: MirrorFails
        expr: max by (mirror) (weir_mirror_errors) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} has {{ $value }} errors'
          description: 'List them with: weir mirror describe {{ $labels.mirror }}'
      # The metrics of a mirror also end when it is promoted or deleted, but then its runner goes on responding. So this rule finds
      # the instance that had the mirror last, and fires if that is down and still had it in the last minute in which it was up.
      - alert: MirrorHasNoRunner
        expr: >-
          max by (mirror) (
            topk by (mirror) (1, max_over_time(timestamp(weir_mirror_paused >= 0)[6h:1m]))
            >= on (job, instance) group_left () max_over_time(timestamp(up == 1)[6h:1m])
            unless on (job, instance) up == 1
          ) unless on (mirror) weir_mirror_paused
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'The runner of mirror {{ $labels.mirror }} is down, and no other has taken over'
          description: 'Start weir mirror run, or a broker with --mirror.'
  - name: weir-backups
    rules:
      - alert: BackupIsStale
        expr: weir_backup_last_point_age_seconds > 2 * weir_backup_interval_seconds + 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'The backup at {{ $labels.location }} has taken no point for {{ $value | humanizeDuration }}'
          description: 'A restore would lose that much. Unless it is still making its first copy, check its log and its --rate.'
      - alert: BackupFails
        expr: weir_backup_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The backup at {{ $labels.location }} cannot take a point, read its packs or delete old ones'
          description: 'It keeps retrying. Its log and the console have the error.'
      - alert: BackupMissesOffsets
        expr: weir_backup_missing_offsets > 0
        labels: {severity: warning}
        annotations:
          summary: 'The backup at {{ $labels.location }} lacks {{ $value }} offsets that the cluster deleted before they were copied'
          description: 'Find the partitions with: weir backup list {{ $labels.location }}'
      # The instance is left out, because the process may come back on another machine.
      - alert: BackupHasNoProcess
        expr: max by (job, location) (max_over_time(weir_backup_interval_seconds[1d])) unless on (job, location) weir_backup_interval_seconds
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'The process of the backup at {{ $labels.location }} is down'
          description: 'Start weir backup run again, with the same flags. If the backup was retired, silence this alert for a day.'
  - name: weir
    rules:
      - alert: ConsumerGroupLags
        expr: sum by (consumergroup, topic) (kafka_consumergroup_lag) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.consumergroup }} is {{ $value }} records behind in {{ $labels.topic }}'
          description: 'Inspect its members and partitions with: weir group describe {{ $labels.consumergroup }}'
      - alert: DiskFull
        expr: weir_log_directory_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full, and produce requests are rejected'
          description: 'Consumers can still read. Free disk space, or reduce topic retention (retention.ms, retention.bytes).'
      - alert: TransactionHangs
        expr: kafka_server_replicamanager_partitionswithlatetransactionscount > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'A transaction blocks read_committed consumers in {{ $value }} partitions on {{ $labels.instance }}'
          description: 'Find it with: weir txn find-hanging'
      - alert: ClockIsWrong
        expr: weir_clock_wrong == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from those of the other brokers'
          description: 'The broker deletes nothing by time, so its disk fills up. Synchronize the clocks, as with NTP.'
      - alert: CertificateExpiresSoon
        expr: weir_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A certificate in the {{ $labels.store }} of listener {{ $labels.listener }} on {{ $labels.instance }} expires within 14 days'
          description: 'Replace the file with a renewed one. The broker reloads it without a restart.'
      - alert: ConnectorFailed
        expr: max by (connector) (kafka_connect_connector_task_status{status="FAILED"} or kafka_connect_connector_status{status="FAILED"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Connector {{ $labels.connector }} has failed'
          description: 'Find the cause with: weir connect show {{ $labels.connector }}'
      - alert: ConnectorDataDiffers
        expr: max by (connector, code) (kafka_connect_connector_conditions{severity="data_differs"}) > 0
        labels: {severity: critical}
        annotations:
          summary: 'A copy of connector {{ $labels.connector }} differs from its source: {{ $labels.code }}'
          description: 'See the tables and the remedy with: weir connect show {{ $labels.connector }}'
