{{- if not .Values.auth.existingSecret }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace (include "troika.authSecret" .)).data | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "troika.metadata" (list . "") | nindent 2 }}
  annotations:
    # The volumes outlast the release, too.
    helm.sh/resource-policy: keep
data:
  user: {{ .Values.auth.user | b64enc | quote }}
  password: {{ .Values.auth.password | b64enc | default $stored.password | default (randAlphaNum 32 | b64enc) | quote }}
  {{- with .Values.auth.secretKey | b64enc | default (get $stored "secret-key") }}
  secret-key: {{ . | quote }}
  {{- end }}
  cluster-secret: {{ get $stored "cluster-secret" | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
{{- with include "troika.files" . | fromJson }}
---
# Settings can contain passwords.
apiVersion: v1
kind: Secret
metadata:
  {{- include "troika.metadata" (list $ "-settings") | nindent 2 }}
data:
  {{- range $name, $text := . }}
  {{ $name | quote }}: {{ $text | b64enc | quote }}
  {{- end }}
{{- end }}
