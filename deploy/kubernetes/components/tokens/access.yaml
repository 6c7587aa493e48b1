# Lets callers from anywhere identify themselves with a token of a service account of this namespace. The nodes ask the
# API server to review it. Token reviews are not namespaced, so this is the only permission that needs a
# ClusterRole. Everything else works without it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: slimfaas-tokens
rules:
  - apiGroups: ["authentication.k8s.io"]
    resources: ["tokenreviews"]
    verbs: ["create"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: slimfaas-tokens
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: slimfaas-tokens
subjects:
  - kind: ServiceAccount
    name: slimfaas
