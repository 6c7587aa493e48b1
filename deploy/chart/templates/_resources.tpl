{{- /*
The archiver's resources, as YAML. Up to 0.3.0 it had no CPU limit, so older values may request more than the default
limit, which Kubernetes would refuse. The limit then equals the request.
*/ -}}
{{- define "slimjobs.archiverResources" -}}
{{- $resources := .Values.archive.resources | default dict | deepCopy -}}
{{- $request := ($resources.requests | default dict).cpu | default 0 -}}
{{- $millicores := toString $request | trimSuffix "m" | mulf (toString $request | hasSuffix "m" | ternary 1 1000) -}}
{{- if and (eq (($resources.limits | default dict).cpu | toString) "400m") (gt $millicores 400.0) -}}
  {{- $_ := set $resources.limits "cpu" $request -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end -}}

{{- define "slimjobs.memoryLimit" -}}
{{- ((.Values.resources | default dict).limits | default dict).memory | default "" -}}
{{- end -}}

{{- /*
The node's own share of the default memory limit, whose rest is for commands under `kubectl exec`. Empty if the values
choose another limit, which is then all the node's, or a share of their own. Settings ignore the case of their names.
*/ -}}
{{- define "slimjobs.memoryBudget" -}}
{{- $names := keys (.Values.settings | default dict) -}}
{{- range .Values.extraEnv }}
  {{- $names = append $names .name }}
{{- end }}
{{- $isChosen := has "slimfaas__maxmemorybytes" (join " " $names | lower | splitList " ") -}}
{{- if and (eq (include "slimjobs.memoryLimit" .) "176Mi") (not $isChosen) }}76Mi{{ end }}
{{- end -}}
