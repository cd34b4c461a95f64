# Scrapes a Troika server on this machine. On others, replace 127.0.0.1 and open the port there:
# docs/reference/metrics.md.
# Where clients need a login, so does each job but the first: add a user with the tag monitoring, and uncomment
# basic_auth. With http.metrics_login = true, the first needs it, too.
global:
  scrape_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # Totals, and counters of each protocol: always the same number of series.
  - job_name: troika
    static_configs:
      - targets: ["127.0.0.1:15692"]
    # basic_auth:
    #   username: prometheus
    #   password_file: /etc/prometheus/troika-password

  # Lengths, consumers and ages of each queue. With many thousand queues, select some: queue: ["^orders"]
  - job_name: troika-queues
    metrics_path: /metrics/detailed
    params:
      family: [queue_coarse_metrics, queue_consumer_count, age_metrics]
    static_configs:
      - targets: ["127.0.0.1:15692"]
    # basic_auth:
    #   username: prometheus
    #   password_file: /etc/prometheus/troika-password

  # Topics and consumer groups of RocketMQ.
  - job_name: troika-rocketmq
    metrics_path: /metrics/rocketmq
    static_configs:
      - targets: ["127.0.0.1:15692"]
    # basic_auth:
    #   username: prometheus
    #   password_file: /etc/prometheus/troika-password

  # Each link of shovels and other bridges.
  - job_name: troika-bridges
    metrics_path: /metrics/bridges
    static_configs:
      - targets: ["127.0.0.1:15692"]
    # basic_auth:
    #   username: prometheus
    #   password_file: /etc/prometheus/troika-password
