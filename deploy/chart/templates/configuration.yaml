apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "slimjobs.name" . }}-config
  labels:
    {{- include "slimjobs.labels" (dict "root" . "component" "node") | nindent 4 }}
data:
  SlimFaas__JobsConfiguration: |
    {{- .Values.configuration | default dict | toPrettyJson | nindent 4 }}
