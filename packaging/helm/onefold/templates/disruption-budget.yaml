apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "onefold.name" . }}
  labels: {{- include "onefold.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "onefold.selector" . | nindent 6 }}
