# Alerts for the jobs of prometheus.yml. `promtool test rules alerts.test.yml` tests them.
groups:
  - name: troika
    rules:
      - alert: TroikaDown
        expr: up{job="troika"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Troika at {{ $labels.instance }} does not answer"

      - alert: TroikaMemoryAlarm
        expr: rabbitmq_alarms_memory_used_watermark == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Publishers at {{ $labels.instance }} are blocked: memory alarm"
          description: "Consumers are too slow, or limits.memory_bytes is too low."

      - alert: TroikaDiskAlarm
        expr: rabbitmq_alarms_free_disk_space_watermark == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Publishers at {{ $labels.instance }} are blocked: disk alarm"
          description: "`troika` there names the largest owners, and what to do."

      - alert: TroikaDiskNearlyFull
        expr: rabbitmq_disk_space_available_bytes < troika_disk_warning_free_bytes
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full: {{ $value | humanize }}B are free"
          description: "`troika` there names the largest owners, and what to do."

      - alert: TroikaPublishersSlowed
        expr: avg_over_time(troika_compaction_slows_publishers[10m]) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Compaction slows the publishers at {{ $labels.instance }}"
          description: "Garbage arises faster than the disk can compact it."

      # Both rules expect a backup each day. Every member of a cluster reports the same time.
      - alert: TroikaBackupIsOld
        expr: time() - (troika_last_backup_timestamp_seconds > 0) > 26 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.instance }} is more than 26 hours old"
          description: "Look at the job that runs `troika backup`."

      - alert: TroikaNoBackup
        expr: troika_last_backup_timestamp_seconds == 0
        for: 26h
        labels: {severity: warning}
        annotations:
          summary: "No backup of {{ $labels.instance }} was ever completed"

      - alert: TroikaLogDamaged
        expr: troika_log_damaged == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The log of {{ $labels.instance }} is damaged"
          description: "`troika status` there shows where, and what to do."

      - alert: TroikaDamageReported
        expr: troika_damage_reported == 1
        labels: {severity: critical}
        annotations:
          summary: "Damage to the disk of {{ $labels.instance }} has cost data"
          description: "`troika damage show` there names the queues. `troika damage acknowledge` ends this alert."

      - alert: TroikaDiskFillsUp
        expr: >-
          predict_linear(rabbitmq_disk_space_available_bytes[1h], 4 * 3600)
          < rabbitmq_disk_space_available_limit_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full in about four hours"

      - alert: TroikaSlowDisk
        expr: rabbitmq_raft_commit_latency_seconds > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A sync of the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }}"

      - alert: TroikaFileDescriptors
        expr: rabbitmq_process_open_fds / rabbitmq_process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"

      # The metric leaves out streams, retry queues, queues of dead letters and offline MQTT sessions.
      - alert: TroikaMessagesWait
        expr: troika_longest_wait_seconds > 15 * 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A message has waited in a {{ $labels.kind }} of {{ $labels.instance }} for {{ $value | humanizeDuration }}"
          description: "`troika list {{ $labels.kind }}s --sort=-oldest_age_seconds` shows where."

      # A message on its way into a retry queue, or back from one, does not count.
      - alert: TroikaDeadLetters
        expr: increase(troika_queue_dead_letters_final_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Queues of {{ $labels.instance }} send messages to their dead-letter exchanges"

      - alert: TroikaUnroutableMessages
        expr: >-
          sum by (instance, protocol) (
            increase(rabbitmq_global_messages_unroutable_dropped_total[5m])
            + increase(rabbitmq_global_messages_unroutable_returned_total[5m])
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Messages to {{ $labels.instance }} ({{ $labels.protocol }}) have no destination"

      - alert: TroikaConnectionChurn
        expr: rate(rabbitmq_connections_opened_total[5m]) > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} open {{ $value | humanize }} connections per second"
          description: "An application probably connects for each message."

  - name: troika-queues
    rules:
      - alert: TroikaQueueWithoutConsumer
        expr: >-
          rabbitmq_detailed_queue_messages_ready > 0
          and rabbitmq_detailed_queue_consumers == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages wait in {{ $labels.queue }}, which has no consumer"

      - alert: TroikaQueueGrows
        expr: >-
          rabbitmq_detailed_queue_messages_ready > 10000
          and deriv(rabbitmq_detailed_queue_messages_ready[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.queue }} has {{ $value }} messages and grows"

      - alert: TroikaDeadLettersLost
        expr: increase(troika_queue_dead_letters_lost_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses dead letters that no queue accepts"
          description: "`troika list queues --sort=-dead_letters_lost` shows of which queues."

      - alert: TroikaConsumerGroupLag
        expr: rocketmq_group_diff > 10000 and deriv(rocketmq_group_diff[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value }} messages behind in {{ $labels.topic }}"

  - name: troika-bridges
    rules:
      # A connector to a broker and its standby always has one link that retries.
      - alert: TroikaBridgeFails
        expr: >-
          max without (state) (troika_bridge_state{state!~"running|paused"})
          unless ignoring (link, state) troika_bridge_state{kind="network", state="running"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Bridge {{ $labels.bridge }} of {{ $labels.instance }} forwards no messages"
          description: "`troika bridge list` shows the reason."

  - name: troika-logins
    rules:
      - alert: TroikaLoginBackend
        expr: troika_login_backend_up == 0 or troika_login_backend_slow == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The login backend {{ $labels.backend }} of {{ $labels.instance }} is down or slow"
          description: "`troika user check NAME` shows each step of a login."
