apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "slimjobs.name" . }}-config
  labels:
    {{- include "slimjobs.labels" (dict "root" . "component" "node") | nindent 4 }}
data:
  SlimFaas__JobsConfiguration: |
    {{- .Values.configuration | default dict | toPrettyJson | nindent 4 }}
{{- if eq (include "slimjobs.internalRoleSource" .) "envFrom" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "slimjobs.name" . }}-role
  labels:
    {{- include "slimjobs.labels" (dict "root" . "component" "node") | nindent 4 }}
data:
  SlimFaas__InternalRole: admin
{{- end }}
