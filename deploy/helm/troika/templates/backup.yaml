{{- /* A name that ends with .tar is a complete backup, and no run writes to the name of another. */}}
{{- define "troika.backupScript" -}}
name=$PREFIX-`date -u +%Y%m%dT%H%M%SZ`.tar
if ! troika backup - --data-dir /var/lib/troika | rclone rcat "$FOLDER/$name.partial"; then
  rclone deletefile "$FOLDER/$name.partial"
  exit 1
fi
rclone moveto "$FOLDER/$name.partial" "$FOLDER/$name"
echo "stored $name"
{{- end }}
{{- if and .Values.backup.schedule (not .Values.restore.from) }}
{{- $backup := .Values.backup }}
{{- $prefix := dict "name" "PREFIX" "value" (include "troika.fullname" .) }}
{{- $pod := dict "root" . "task" "backup" "node" $backup.node "script" (include "troika.backupScript" .) "env" (list $prefix) -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- set (include "troika.metadata" (list . "") | fromYaml) "name" (include "troika.jobName" (list . "backup")) | toYaml | nindent 2 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  timeZone: {{ $backup.timeZone | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: {{ int $backup.retries }}
      activeDeadlineSeconds: {{ int $backup.deadlineSeconds }}
      template:
        {{- include "troika.jobPod" $pod | nindent 8 }}
{{- end }}
