{{- $name := include "slimjobs.name" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels:
    {{- include "slimjobs.labels" (dict "root" . "component" "node") | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: {{ $name }}
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "slimjobs.labels" (dict "root" . "component" "node") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
  policyTypes: ["Ingress", "Egress"]
  ingress:
    - ports:
        - port: slimfaas
    - from:
        - podSelector:
            matchLabels:
              app: {{ $name }}
      ports:
        - port: slimdata
  egress:
    - to:
        - podSelector:
            matchLabels:
              app: {{ $name }}
      ports:
        - port: slimdata
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        - port: 443
        - port: 6443
    {{- with .Values.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
