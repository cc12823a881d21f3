{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $name := printf "%s-authority" (include "onefold.name" .) }}
{{- $before := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "onefold.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, and go on only with this key.
    helm.sh/resource-policy: keep
immutable: true
data:
  authority.key: {{ if $before }}{{ index $before.data "authority.key" }}{{ else }}{{ genPrivateKey "rsa" | b64enc }}{{ end }}
{{- end }}
