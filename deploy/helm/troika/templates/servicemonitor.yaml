{{- with .Values.serviceMonitor }}
{{- if .enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- mergeOverwrite (include "troika.metadata" (list $ "") | fromYaml) (dict "labels" .labels) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "troika.selectorLabels" $ | nindent 6 }}
  endpoints:
    - port: metrics
      path: {{ dig "http" "metrics_path" "/metrics" $.Values.settings | quote }}
      {{- $hasNames := dig "http" "metrics_per_object" false $.Values.settings }}
      {{- if or .existingSecret (dig "http" "metrics_login" $hasNames $.Values.settings) }}
      {{- $secret := .existingSecret | default (include "troika.authSecret" $) }}
      basicAuth:
        username: {name: {{ $secret | quote }}, key: user}
        password: {name: {{ $secret | quote }}, key: password}
      {{- end }}
      {{- pick . "interval" "scrapeTimeout" "relabelings" "metricRelabelings" | toYaml | nindent 6 }}
{{- end }}
{{- end }}
