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
