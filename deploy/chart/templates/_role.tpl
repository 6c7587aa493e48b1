{{- /*
How `internalRole` reaches the nodes: "env", "envFrom", or empty if it is not set.

`--reuse-values` can bring along the former default, `admin`, beside a lower role in `settings`, `extraEnv` or
`extraEnvFrom`. That role must win, but a template cannot look into a Secret. So `admin` then comes from a ConfigMap at
the start of `envFrom`, which all other sources override.
*/ -}}
{{- define "slimjobs.internalRoleSource" -}}
{{- $mayBeSet := or .Values.extraEnvFrom (hasKey (.Values.settings | default dict) "SlimFaas__InternalRole") -}}
{{- range .Values.extraEnv }}
  {{- $mayBeSet = or $mayBeSet (eq .name "SlimFaas__InternalRole") }}
{{- end }}
{{- if .Values.internalRole }}
  {{- if and (eq .Values.internalRole "admin") $mayBeSet }}envFrom{{ else }}env{{ end }}
{{- end }}
{{- end -}}
