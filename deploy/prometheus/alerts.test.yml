rule_files:
  - alerts.yml

evaluation_interval: 1m

tests:
  - name: a queue without a consumer
    interval: 1m
    input_series:
      - series: 'rabbitmq_detailed_queue_messages_ready{vhost="/", queue="orders"}'
        values: "7x60"
      - series: 'rabbitmq_detailed_queue_consumers{vhost="/", queue="orders"}'
        values: "0x30 1x30"
      - series: 'rabbitmq_detailed_queue_messages_ready{vhost="/", queue="mails"}'
        values: "7x60"
      - series: 'rabbitmq_detailed_queue_consumers{vhost="/", queue="mails"}'
        values: "2x60"
    alert_rule_test:
      - eval_time: 20m
        alertname: TroikaQueueWithoutConsumer
        exp_alerts:
          - exp_labels: {severity: warning, vhost: "/", queue: orders}
            exp_annotations:
              summary: "7 messages wait in orders, which has no consumer"
      - eval_time: 40m
        alertname: TroikaQueueWithoutConsumer
        exp_alerts: []

  - name: a disk that is nearly full, and publishers that are slowed again and again
    interval: 1m
    input_series:
      - series: 'rabbitmq_disk_space_available_bytes{instance="a"}'
        values: "900000000x12 5000000000x20"
      - series: 'troika_disk_warning_free_bytes{instance="a"}'
        values: "1050000000x32"
      - series: 'troika_compaction_slows_publishers{instance="a"}'
        values: "1 0 1 0 1 0 1 0 1 0 1 0x20"
    alert_rule_test:
      - eval_time: 10m
        alertname: TroikaDiskNearlyFull
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The disk of a is nearly full: 900MB are free"
              description: "`troika` there names the largest owners, and what to do."
      - eval_time: 10m
        alertname: TroikaPublishersSlowed
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Compaction slows the publishers at a"
              description: "Garbage arises faster than the disk can compact it."
      - eval_time: 25m
        alertname: TroikaDiskNearlyFull
        exp_alerts: []
      - eval_time: 25m
        alertname: TroikaPublishersSlowed
        exp_alerts: []

  - name: damage that lasts
    interval: 1m
    input_series:
      - series: 'troika_log_damaged{instance="a"}'
        values: "0x4 1x10 0x10"
    alert_rule_test:
      - eval_time: 10m
        alertname: TroikaLogDamaged
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "The log of a is damaged"
              description: "`troika status` there shows where, and what to do."
      - eval_time: 20m
        alertname: TroikaLogDamaged
        exp_alerts: []

  - name: damage until it is acknowledged
    interval: 1m
    input_series:
      - series: 'troika_damage_reported{instance="a"}'
        values: "0x4 1x10 0x10"
    alert_rule_test:
      - eval_time: 5m
        alertname: TroikaDamageReported
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "Damage to the disk of a has cost data"
              description: "`troika damage show` there names the queues. `troika damage acknowledge` ends this alert."
      - eval_time: 20m
        alertname: TroikaDamageReported
        exp_alerts: []

  - name: a group that falls behind, and one that catches up
    interval: 1m
    input_series:
      - series: 'rocketmq_group_diff{group="billing", topic="orders"}'
        values: "20000+100x60"
      - series: 'rocketmq_group_diff{group="mails", topic="orders"}'
        values: "90000-100x60"
    alert_rule_test:
      - eval_time: 30m
        alertname: TroikaConsumerGroupLag
        exp_alerts:
          - exp_labels: {severity: warning, group: billing, topic: orders}
            exp_annotations:
              summary: "Group billing is 23000 messages behind in orders"

  - name: alarms, dead letters and a full disk
    interval: 1m
    input_series:
      - series: 'rabbitmq_alarms_memory_used_watermark{instance="a"}'
        values: "0x10 1x50"
      # Retries go on all the time.
      - series: 'troika_queue_messages_dead_lettered_total{instance="a"}'
        values: "5+10x60"
      - series: 'troika_queue_dead_letters_final_total{instance="a"}'
        values: "5x20 6x40"
      - series: 'rabbitmq_disk_space_available_bytes{instance="a"}'
        values: "100000-100x120"
      - series: 'rabbitmq_disk_space_available_limit_bytes{instance="a"}'
        values: "80000x120"
    alert_rule_test:
      - eval_time: 5m
        alertname: TroikaMemoryAlarm
        exp_alerts: []
      - eval_time: 15m
        alertname: TroikaMemoryAlarm
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "Publishers at a are blocked: memory alarm"
              description: "Consumers are too slow, or limits.memory_bytes is too low."
      - eval_time: 15m
        alertname: TroikaDeadLetters
        exp_alerts: []
      - eval_time: 22m
        alertname: TroikaDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Queues of a send messages to their dead-letter exchanges"
      - eval_time: 90m
        alertname: TroikaDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The disk of a will be full in about four hours"

  - name: a message that waits, and a group that keeps up
    interval: 1m
    input_series:
      - series: 'troika_longest_wait_seconds{instance="a", kind="queue"}'
        values: "0+60x29 0x30"
      - series: 'troika_longest_wait_seconds{instance="a", kind="group"}'
        values: "30x60"
    alert_rule_test:
      - eval_time: 15m
        alertname: TroikaMessagesWait
        exp_alerts: []
      - eval_time: 20m
        alertname: TroikaMessagesWait
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: queue}
            exp_annotations:
              summary: "A message has waited in a queue of a for 20m 0s"
              description: "`troika list queues --sort=-oldest_age_seconds` shows where."
      - eval_time: 31m
        alertname: TroikaMessagesWait
        exp_alerts: []

  - name: backups that stop, go on, and never begin
    interval: 5m
    input_series:
      - series: 'troika_last_backup_timestamp_seconds{instance="stopped"}'
        values: "60x330"
      - series: 'troika_last_backup_timestamp_seconds{instance="daily"}'
        values: "60x288 86460x42"
      - series: 'troika_last_backup_timestamp_seconds{instance="never"}'
        values: "0x330"
    alert_rule_test:
      - eval_time: 25h
        alertname: TroikaBackupIsOld
        exp_alerts: []
      - eval_time: 25h
        alertname: TroikaNoBackup
        exp_alerts: []
      - eval_time: 27h
        alertname: TroikaBackupIsOld
        exp_alerts:
          - exp_labels: {severity: warning, instance: stopped}
            exp_annotations:
              summary: "The last backup of stopped is more than 26 hours old"
              description: "Look at the job that runs `troika backup`."
      - eval_time: 27h
        alertname: TroikaNoBackup
        exp_alerts:
          - exp_labels: {severity: warning, instance: never}
            exp_annotations:
              summary: "No backup of never was ever completed"

  - name: a shovel that keeps failing, a paused one, and a connector to a pair
    interval: 1m
    input_series:
      - series: 'troika_bridge_state{instance="a", kind="shovel", bridge="down", state="retrying"}'
        values: "1 1 1 stale 1 1 1 1"
      - series: 'troika_bridge_state{instance="a", kind="shovel", bridge="down", state="starting"}'
        values: "_ _ _ 1 stale"
      - series: 'troika_bridge_state{instance="a", kind="shovel", bridge="idle", state="paused"}'
        values: "1x7"
      - series: 'troika_bridge_state{instance="a", kind="network", bridge="pair", link="b", state="running"}'
        values: "1x7"
      - series: 'troika_bridge_state{instance="a", kind="network", bridge="pair", link="c", state="retrying"}'
        values: "1x7"
    alert_rule_test:
      - eval_time: 4m
        alertname: TroikaBridgeFails
        exp_alerts: []
      - eval_time: 6m
        alertname: TroikaBridgeFails
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: shovel, bridge: down}
            exp_annotations:
              summary: "Bridge down of a forwards no messages"
              description: "`troika bridge list` shows the reason."
