apiVersion: v1
kind: Service
metadata:
  name: {{ include "onefold.name" . }}-peers
  labels: {{- include "onefold.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes become ready by finding each other.
  publishNotReadyAddresses: true
  selector: {{- include "onefold.selector" . | nindent 4 }}
  ports:
    - { name: peer, port: 7000 }
    - { name: http, port: 8080 }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "onefold.name" . }}
  labels: {{- include "onefold.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "onefold.selector" . | nindent 4 }}
  ports:
    - { name: peer, port: 7000 }
    - { name: etcd, port: 2379 }
    - { name: s3, port: 9000 }
    - { name: http, port: 8080 }
    {{- with .Values.service.extraPorts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
