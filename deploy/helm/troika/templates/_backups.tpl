{{/* The claim of the node with this number. Takes the root and the number. */}}
{{- define "troika.claim" -}}
{{- $root := index . 0 }}
{{- $root.Values.persistence.existingClaim | default (printf "data-%s-%d" (include "troika.fullname" $root) (int (index . 1))) }}
{{- end }}

{{/* The name of a CronJob has at most 52 letters. Takes the root, and "backup" or "restore". */}}
{{- define "troika.jobName" -}}
{{ include "troika.fullname" (index . 0) | trunc 44 | trimSuffix "-" }}-{{ index . 1 }}
{{- end }}

{{/*
The pod of a backup or a restore. It has one node's volume and the secret of the storage, and no token of Kubernetes.
rclone is a static program, so a copy of it runs beside Troika's command, and a pipe connects the two.
*/}}
{{- define "troika.jobPod" -}}
{{- $root := .root }}
{{- $values := $root.Values }}
{{- $backup := $values.backup }}
{{- $isBackup := eq .task "backup" }}
{{- $hasSettings := and (not $isBackup) (include "troika.files" $root | fromJson) -}}
metadata:
  labels:
    {{- /* The services and the network policy of the nodes must not select it. */}}
    {{- $own := dict "app.kubernetes.io/name" (include "troika.jobName" (list $root .task)) }}
    {{- merge $own $values.podLabels $values.commonLabels | toYaml | nindent 4 }}
  {{- with $backup.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: Never
  {{- with $backup.serviceAccountName | default (include "troika.serviceAccount" $root) }}
  serviceAccountName: {{ . }}
  {{- end }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
  {{- if get $values $key }}
  {{- pick $values $key | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- if $isBackup }}
  # Only on its machine can a second pod mount the node's volume, and reach the control socket in it.
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              statefulset.kubernetes.io/pod-name: {{ include "troika.fullname" $root }}-{{ int .node }}
  {{- else if $values.affinity.nodeAffinity }}
  # The volume may be created where this pod runs.
  affinity:
    {{- pick $values.affinity "nodeAffinity" | toYaml | nindent 4 }}
  {{- end }}
  securityContext:
    {{- /* With fsGroup, the kubelet could change the files of the running node. */}}
    {{- $isBackup | ternary (omit $values.podSecurityContext "fsGroup" "fsGroupChangePolicy") $values.podSecurityContext | toYaml | nindent 4 }}
  initContainers:
    - name: rclone
      image: {{ $backup.rcloneImage }}
      command: [sh, -ec, 'cp "`command -v rclone`" /etc/ssl/certs/ca-certificates.crt /rclone']
      securityContext:
        {{- toYaml $values.securityContext | nindent 8 }}
      resources:
        {{- toYaml $backup.resources | nindent 8 }}
      volumeMounts:
        - {name: rclone, mountPath: /rclone}
  containers:
    - name: {{ .task }}
      image: {{ include "troika.image" $root }}
      imagePullPolicy: {{ $values.image.pullPolicy }}
      {{- if $hasSettings }}
      workingDir: /etc/troika
      {{- end }}
      command:
        - bash
        - -euo
        - pipefail
        - -c
        - |
          export PATH=/rclone:$PATH SSL_CERT_FILE=${SSL_CERT_FILE:-/rclone/ca-certificates.crt}
          export RCLONE_CONFIG=${RCLONE_CONFIG:-/dev/null} RCLONE_S3_CHUNK_SIZE=${RCLONE_S3_CHUNK_SIZE:-32M}
          {{- .script | nindent 10 }}
      env:
        - {name: FOLDER, value: {{ $backup.remote | trimSuffix "/" | quote }}}
        {{- with .env }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- $sources := $isBackup | ternary list $values.extraEnvFrom }}
      {{- with $backup.existingSecret }}
      {{- $sources = append $sources (dict "secretRef" (dict "name" .)) }}
      {{- end }}
      {{- with $sources }}
      envFrom:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- toYaml $values.securityContext | nindent 8 }}
      resources:
        {{- toYaml $backup.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/troika, readOnly: {{ $isBackup }}}
        - {name: rclone, mountPath: /rclone, readOnly: true}
        {{- if $hasSettings }}
        - {name: settings, mountPath: /etc/troika, readOnly: true}
        {{- end }}
        {{- with $backup.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: {{ include "troika.claim" (list $root .node) }}}}
    - {name: rclone, emptyDir: {}}
    {{- if $hasSettings }}
    - {name: settings, secret: {secretName: {{ include "troika.fullname" $root }}-settings, defaultMode: 0440}}
    {{- end }}
    {{- with $backup.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}

{{/* Refuses a backup that cannot work, a restore beside other data, and a start after a restore that has not succeeded. */}}
{{- define "troika.validateBackups" -}}
{{- $values := .Values }}
{{- $namespace := .Release.Namespace }}
{{- if or $values.backup.schedule $values.restore.from }}
{{- if not $values.backup.remote }}
{{- fail "backup.schedule and restore.from need backup.remote" }}
{{- end }}
{{- if not $values.persistence.enabled }}
{{- fail "backup.schedule and restore.from need persistence.enabled" }}
{{- end }}
{{- end }}
{{- if $values.backup.schedule }}
{{- if ge (int $values.backup.node) (int $values.replicaCount) }}
{{- fail "backup.node must be below replicaCount" }}
{{- end }}
{{- if has "ReadWriteOncePod" $values.persistence.accessModes }}
{{- fail "the pod of a backup cannot mount a volume with ReadWriteOncePod: see persistence.accessModes" }}
{{- end }}
{{- end }}
{{- $job := include "troika.jobName" (list . "restore") }}
{{- if $values.restore.from }}
{{- if dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" $namespace (include "troika.fullname" .)) }}
{{- fail "restore.from would stop the running nodes: uninstall the release and delete its claims first" }}
{{- end }}
{{- range untilStep 1 (int $values.replicaCount) 1 }}
{{- $claim := include "troika.claim" (list $ .) }}
{{- if lookup "v1" "PersistentVolumeClaim" $namespace $claim }}
{{- fail (printf "restore.from needs empty nodes, but the claim %s exists: delete it first" $claim) }}
{{- end }}
{{- end }}
{{- else if .Release.IsUpgrade }}
{{- with lookup "batch/v1" "Job" $namespace $job }}
{{- if not (dig "status" "succeeded" 0 .) }}
{{- fail (printf "the restore has not succeeded: see `kubectl logs job/%s`" $job) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
