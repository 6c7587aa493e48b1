# The nodes' service account and its permissions: only in this namespace, and only those that the nodes use. They need no
# access to Secrets and ConfigMaps, which the kubelet reads for them.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: slimfaas
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: slimfaas
rules:
  # Runs are Jobs: created suspended, then released, abandoned, left to expire, or deleted. `get` finds the owner of a
  # name that is already taken.
  - apiGroups: ["batch"]
    resources: ["jobs"]
    verbs: ["create", "get", "list", "watch", "patch", "delete"]
  # The state and output of their pods. `patch` lifts a pod's scheduling gate, and stops its sidecars.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list", "watch", "patch"]
  - apiGroups: [""]
    resources: ["pods/log"]
    verbs: ["get"]
  # Why a run gets no pod: a quota, a policy, a missing service account.
  - apiGroups: [""]
    resources: ["events"]
    verbs: ["list", "watch"]
  # Job definitions declared as CronJobs.
  - apiGroups: ["batch"]
    resources: ["cronjobs"]
    verbs: ["list", "watch"]
  # Services that jobs depend on: watched, and scaled up and down.
  - apiGroups: ["apps"]
    resources: ["deployments", "statefulsets"]
    verbs: ["list", "watch"]
  - apiGroups: ["apps"]
    resources: ["deployments/scale", "statefulsets/scale"]
    verbs: ["patch"]
  # The node's own StatefulSet, from which it derives its peers.
  - apiGroups: ["apps"]
    resources: ["statefulsets"]
    verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: slimfaas
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: slimfaas
subjects:
  - kind: ServiceAccount
    name: slimfaas
