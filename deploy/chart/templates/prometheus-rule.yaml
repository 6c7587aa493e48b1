{{- /*
alerts.yaml is a copy of deploy/monitoring/alerts.yaml, since a chart can only read its own files. Each metric gets a
selector for the release's `job`; otherwise every release would alert for all the others. The Prometheus Operator calls
the job of a PodMonitor NAMESPACE/NAME.
*/ -}}
{{- $name := include "slimjobs.name" . -}}
{{- $rule := .Values.prometheusRule | default dict -}}
{{- if $rule.enabled -}}
{{- if not (or $rule.job (.Values.podMonitor | default dict).enabled) -}}
  {{- fail "prometheusRule: enable podMonitor too, or set prometheusRule.job to the label `job` under which Prometheus scrapes the nodes" -}}
{{- end -}}
{{- $job := $rule.job | default (printf "%s/%s" .Release.Namespace $name) -}}
{{- $alerts := .Files.Get "alerts.yaml" | fromYaml -}}
{{- range $alerts.groups -}}
  {{- range .rules -}}
    {{- $marked := regexReplaceAll `slimfaas_jobs_\w+` .expr "${0}{JOB}" | replace "{JOB}{" "{JOB," -}}
    {{- $_ := set . "expr" (replace "{JOB" (printf "{job=%q" $job) $marked) -}}
  {{- end -}}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "slimjobs.labels" (dict "root" . "component" "node" "labels" $rule.labels) | nindent 4 }}
spec:
  {{- toYaml $alerts | nindent 2 }}
{{- end }}
