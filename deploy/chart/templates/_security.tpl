{{- /*
The security contexts, as YAML with the keys `pod` and `container`.

`helm upgrade --reuse-values` keeps the old chart's defaults, and those of 0.1.0 have no security contexts. That looks
as if they had been unset, so `valuesVersion` tells the two apart, and the defaults of values.yaml are repeated here.
*/ -}}
{{- define "slimjobs.securityContexts" -}}
{{- $pod := .Values.podSecurityContext | default dict -}}
{{- $container := .Values.securityContext | default dict -}}
{{- if not .Values.valuesVersion -}}
  {{- $ids := dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001 "fsGroupChangePolicy" "OnRootMismatch" -}}
  {{- $pod = mergeOverwrite $ids (dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault")) $pod -}}
  {{- $limited := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true -}}
  {{- $container = mergeOverwrite $limited (dict "capabilities" (dict "drop" (list "ALL"))) $container -}}
{{- end -}}
{{- if .Values.openshift -}}
  {{- $pod = omit $pod "runAsUser" "runAsGroup" "fsGroup" -}}
{{- end -}}
{{- toYaml (dict "pod" $pod "container" $container) -}}
{{- end -}}
