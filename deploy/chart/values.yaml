# Everything that a release can change. The defaults, and all that is not listed here, are as in deploy/kubernetes/base.

image:
  repository: slimjobs
  tag: "" # empty: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

replicas: 3

# The jobs, with the keys of docs/jobs.md. The nodes read them as a JSON document. A change takes effect within a minute
# after the upgrade, without a restart.
configuration: {}

# Settings from docs/settings.md, and any other environment variables. All values are strings.
settings:
  SlimData__BackupIntervalSeconds: "60"

# The volumes of each node. They cannot be changed later: the volume claims of a StatefulSet are immutable.
storage:
  className: "" # empty: the cluster's default storage class
  log: 2Gi
  backup: 1Gi

resources:
  limits:
    memory: 76Mi
    cpu: 400m
  requests:
    memory: 76Mi
    cpu: 250m

service:
  type: ClusterIP # or NodePort, or LoadBalancer
  nodePort: 0 # 0: any free port

# Only nodes may connect to the peer port. Nodes may connect only to peers, DNS, and ports 443 and 6443 (for the
# API server).
networkPolicy: true

# Accept callers from anywhere that present a token of a service account of this namespace. This needs a ClusterRole,
# which the person who installs the chart must be allowed to grant.
tokens: false

# Name of a Secret whose key `tokens` has one name:token per line. Such a token makes its caller internal, in the
# dashboard and in REST (docs/access.md). A change of the Secret takes effect without a restart.
accessTokensSecret: ""

# Name of a Secret with tls.crt and tls.key. Port 5000 then serves only HTTPS (docs/https.md).
httpsSecret: ""

# Mutual TLS between the nodes. docs/kubernetes.md says how to change it for a running cluster.
#   auto:     `helm install` generates a certificate, and `helm upgrade` keeps what the nodes have. `helm template`
#             (and so Argo CD) cannot keep a certificate, and generates none: set peersTlsSecret there.
#   enabled:  an upgrade also generates a certificate, if there is none yet.
#   disabled: plaintext, even with peersTlsSecret.
peersTls: auto

# Name of a Secret of your own with tls.crt, tls.key and ca.crt, instead of the generated one. All nodes share the
# certificate, for example for *.jobs-slimfaas-nodes.NAMESPACE.svc.
peersTlsSecret: ""

podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "5000"

nodeSelector: {}
tolerations: []
affinity: {}
