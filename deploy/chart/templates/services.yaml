{{- $name := include "slimjobs.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    app: {{ $name }}
    {{- include "slimjobs.labels" (dict "root" . "component" "node") | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  selector:
    app: {{ $name }}
  ports:
    - name: http
      port: 5000
      targetPort: slimfaas
      {{- if .Values.httpsSecret }}
      appProtocol: https # a mesh would otherwise go by the name
      {{- end }}
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    app: {{ $name }}
    {{- include "slimjobs.labels" (dict "root" . "component" "node") | nindent 4 }}
  {{- with (.Values.headlessService | default dict).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: {{ $name }}
  ports:
    - name: slimdata
      port: 3262
      targetPort: slimdata
