{{- $name := include "slimjobs.name" . -}}
{{- $monitor := .Values.podMonitor | default dict -}}
{{- if $monitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "slimjobs.labels" (dict "root" . "component" "node" "labels" $monitor.labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      app: {{ $name }}
  podMetricsEndpoints:
    - port: slimfaas
      path: /metrics
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
      {{- if .Values.httpsSecret }}
      scheme: https
      tlsConfig:
        {{- $problem := "podMonitor.tlsConfig is needed with httpsSecret: Prometheus connects to the pods' addresses, so give it the certificate's name as serverName" }}
        {{- if not $monitor.tlsConfig }}{{ fail $problem }}{{ end }}
        {{- toYaml $monitor.tlsConfig | nindent 8 }}
      {{- end }}
{{- end }}
