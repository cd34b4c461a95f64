{{- define "troika.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* A pod's label has the StatefulSet's name and a hash, in at most 63 letters. */}}
{{- define "troika.fullname" -}}
{{- $name := include "troika.name" . }}
{{- $joined := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default $joined | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "troika.isCluster" -}}
{{ if gt (int .Values.replicaCount) 1 }}true{{ end }}
{{- end }}

{{/* The headless service. A single node has it too, so that it can grow into a cluster. */}}
{{- define "troika.nodesService" -}}
{{ if or (include "troika.isCluster" .) (not .Values.likeManifests) }}{{ include "troika.fullname" . }}-nodes{{ end }}
{{- end }}

{{- define "troika.selectorLabels" -}}
app.kubernetes.io/name: {{ include "troika.name" . }}
{{- if not .Values.likeManifests }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
{{- end }}

{{- define "troika.labels" -}}
{{ include "troika.selectorLabels" . }}
{{- if not .Values.likeManifests }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Takes the root and a suffix for the name. */}}
{{- define "troika.metadata" -}}
{{- $root := index . 0 -}}
name: {{ include "troika.fullname" $root }}{{ index . 1 }}
{{- if not $root.Values.likeManifests }}
namespace: {{ $root.Release.Namespace | quote }}
{{- end }}
labels:
  {{- include "troika.labels" $root | nindent 2 }}
{{- end }}

{{- define "troika.image" -}}
{{- with .Values.image }}
{{- .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}
{{- end }}
{{- end }}

{{- define "troika.authSecret" -}}
{{ .Values.auth.existingSecret | default (include "troika.fullname" .) }}
{{- end }}

{{- define "troika.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "troika.fullname" .)) }}
{{- end }}

{{- define "troika.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "troika.fullname" .) "") }}
{{- end }}

{{/* Takes the values under `persistence`. */}}
{{- define "troika.claimSpec" -}}
accessModes: [{{ join ", " .accessModes }}]
{{- with .storageClass }}
storageClassName: {{ eq . "-" | ternary "" . | quote }}
{{- end }}
resources: {requests: {storage: {{ .size }}}}
{{- end }}

{{/* The names in the certificate, as a list in JSON. */}}
{{- define "troika.tlsNames" -}}
{{- $names := concat .Values.tls.extraNames (list "localhost") }}
{{- $services := list (include "troika.fullname" .) }}
{{- with include "troika.nodesService" . }}
{{- $services = append $services (printf "*.%s" .) }}
{{- end }}
{{- range $service := $services }}
{{- $long := printf "%s.%s" $service $.Release.Namespace }}
{{- $names = concat $names (list $service $long (printf "%s.svc" $long)) }}
{{- $names = append $names (printf "%s.svc.%s" $long $.Values.clusterDomain) }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/* Refuses values that Kubernetes would accept, but that lose data or cannot work. */}}
{{- define "troika.validate" -}}
{{- $values := .Values }}
{{- if and (include "troika.isCluster" .) (or (not $values.persistence.enabled) $values.persistence.existingClaim) }}
{{- fail "each node of a cluster needs its own volume: set persistence.enabled, and no persistence.existingClaim" }}
{{- end }}
{{- $fullname := include "troika.fullname" . }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $fullname) }}
{{- fail (printf "%q cannot name a service: set fullnameOverride to a small letter, then a-z, 0-9 and -" $fullname) }}
{{- end }}
{{- if include "troika.isCluster" . }}
{{- $hook := add $values.cluster.quorumWaitSeconds 5 }}
{{- if le (int64 $values.terminationGracePeriodSeconds) $hook }}
{{- fail (printf "terminationGracePeriodSeconds must exceed %d, which is cluster.quorumWaitSeconds + 5" $hook) }}
{{- end }}
{{- $spare := div (sub $values.replicaCount 1) 2 }}
{{- if and $values.podDisruptionBudget.enabled (gt (int64 $values.podDisruptionBudget.maxUnavailable) $spare) }}
{{- fail (printf "with podDisruptionBudget.maxUnavailable above %d, the cluster can lose its quorum" $spare) }}
{{- end }}
{{- end }}
{{- $tls := $values.tls }}
{{- $usesTls := or $tls.required $tls.existingSecret $tls.certManager.issuerRef (ne $tls.clientCertificates "none") }}
{{- if and $usesTls (not $tls.enabled) }}
{{- fail "the values under tls need tls.enabled" }}
{{- end }}
{{- if and $tls.existingSecret $tls.certManager.issuerRef }}
{{- fail "tls.existingSecret and tls.certManager.issuerRef exclude each other" }}
{{- end }}
{{- if and $values.auth.existingSecret $values.auth.password }}
{{- fail "auth.existingSecret and auth.password exclude each other" }}
{{- end }}
{{- $ports := include "troika.ports" . | fromJson }}
{{- $owners := include "troika.isCluster" . | empty | ternary (dict) (dict "25672" "cluster") }}
{{- range $name, $port := $ports }}
{{- with get $owners (toJson $port) }}
{{- fail (printf "the ports %s and %s are both %v" . $name $port) }}
{{- end }}
{{- $_ := set $owners (toJson $port) $name }}
{{- end }}
{{- range concat $values.service.ports (keys $values.service.nodePorts) }}
{{- if not (hasKey $ports .) }}
{{- fail (printf "service: no open port is named %s; there are %s" . (keys $ports | sortAlpha | join ", ")) }}
{{- end }}
{{- end }}
{{- if and $values.serviceMonitor.enabled (not $ports.metrics) }}
{{- fail "serviceMonitor needs the port settings.listeners.metrics" }}
{{- end }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "troika.fullname" .) }}
{{- $before := dig "spec" "replicas" 0 $running | int }}
{{- if and (gt $before (int $values.replicaCount)) (not $values.cluster.allowShrinking) }}
{{- fail (printf "the cluster has %d nodes, and fewer can lose its quorum: see cluster.allowShrinking" $before) }}
{{- end }}
{{- end }}

{{/*
It has only the given values, because a generated password differs at each use in the first installation. Whoever can
read pods can read it, and the costly key derivation slows the guessing of the password.
*/}}
{{- define "troika.authChecksum" -}}
{{- $site := printf "%s/%s" .Release.Namespace .Release.Name }}
{{- derivePassword 1 "maximum" (print "-" .Values.auth.password) .Values.auth.user $site | sha256sum }}
{{- end }}
