{{- $name := include "slimjobs.name" . -}}
{{- $secret := include "slimjobs.tlsSecret" . -}}
{{- if and $secret (not .Values.peersTlsSecret) -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels:
    {{- include "slimjobs.labels" (dict "root" . "component" "node") | nindent 4 }}
type: kubernetes.io/tls
data:
  {{- with lookup "v1" "Secret" .Release.Namespace $secret }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  {{- /* Nothing renews the certificate, so it lasts 100 years. The authority's key is discarded. */}}
  {{- $authority := genCA "slimjobs peers" 36500 }}
  {{- $service := printf "*.%s-nodes" $name }}
  {{- $domain := printf "%s.%s" $service .Release.Namespace }}
  {{- $hosts := list $service $domain (printf "%s.svc" $domain) (printf "%s.svc.cluster.local" $domain) }}
  {{- $certificate := genSignedCert $name nil $hosts 36500 $authority }}
  ca.crt: {{ $authority.Cert | b64enc }}
  tls.crt: {{ $certificate.Cert | b64enc }}
  tls.key: {{ $certificate.Key | b64enc }}
  {{- end }}
{{- end }}
