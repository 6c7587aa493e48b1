{{- /*
The labels of an object or a pod: those that Kubernetes recommends, and `labels`, which override them.

    include "slimjobs.labels" (dict "root" . "component" "node" "labels" (dict "app" $name))

Selectors and volume claim templates must not use them. Those are immutable, so an upgrade would be refused.
*/ -}}
{{- define "slimjobs.labels" -}}
{{- /* A tag may have a digest, and may be longer than a label's value. */ -}}
{{- $version := .root.Values.image.tag | default .root.Chart.AppVersion | splitList "@" | first | trunc 63 | trimAll "-_." -}}
{{- $recommended := dict
  "app.kubernetes.io/name" "slimjobs"
  "app.kubernetes.io/instance" .root.Release.Name
  "app.kubernetes.io/component" .component
  "app.kubernetes.io/version" $version
  "app.kubernetes.io/managed-by" .root.Release.Service
-}}
{{- mergeOverwrite $recommended (.labels | default dict) | toYaml -}}
{{- end -}}
