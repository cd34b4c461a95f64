{{- /* A job runs once, and no node runs beside it. Without --replace, the command refuses a volume that has data. */}}
{{- define "troika.restoreScript" -}}
rclone cat "$FOLDER/$ARCHIVE" | troika restore - --data-dir /var/lib/troika{{ if .Values.restore.hold }} --hold{{ end }}
{{- end }}
{{- if .Values.restore.from }}
{{- $metadata := include "troika.metadata" (list . "") | fromYaml }}
{{- $claim := include "troika.claim" (list . 0) }}
{{- $env := append .Values.extraEnv (dict "name" "ARCHIVE" "value" .Values.restore.from) }}
{{- $pod := dict "root" . "task" "restore" "node" 0 "script" (include "troika.restoreScript" .) "env" $env -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- set $metadata "name" (include "troika.jobName" (list . "restore")) | toYaml | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    {{- include "troika.jobPod" $pod | nindent 4 }}
{{- if not (or .Values.persistence.existingClaim (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim)) }}
{{- $kept := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
---
# The StatefulSet finds the claim of its first node by this name. It outlasts the job and the release.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- set $metadata "name" $claim | toYaml | nindent 2 }}
  annotations:
    {{- merge $kept .Values.persistence.annotations | toYaml | nindent 4 }}
spec:
  {{- include "troika.claimSpec" .Values.persistence | nindent 2 }}
{{- end }}
{{- end }}
