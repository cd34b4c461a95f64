# Alerts for a cluster, in addition to ../prometheus/alerts.yml. Prometheus must scrape every node.
groups:
  - name: troika-cluster
    rules:
      - alert: TroikaNoLeader
        expr: troika_cluster_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader of its cluster"

      - alert: TroikaClusterAtRisk
        expr: troika_cluster_spare_voters == 0 and troika_cluster_is_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster of {{ $labels.instance }} stops if another node fails"
          description: "`troika cluster status` shows which member is missing."
