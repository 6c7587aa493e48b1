# Everything that a release can change. The defaults, and all that is not listed here, are as in deploy/kubernetes/base.

image:
  repository: slimjobs
  tag: "" # empty: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

replicas: 3

# The jobs, with the keys of docs/reference/jobs.md. The nodes read them as a JSON document. A change takes effect within a minute
# after the upgrade, without a restart.
configuration: {}

# Settings from docs/reference/settings.md, and any other environment variables. All values are strings.
settings:
  SlimData__BackupIntervalSeconds: "60"

# Variables as in a container, with `value` or `valueFrom`, and whole Secrets or ConfigMaps as in `envFrom`.
extraEnv: []
extraEnvFrom: []

# More volumes of the pods and their mounts, for example a Secret with the signing secrets of webhooks.
extraVolumes: []
extraVolumeMounts: []

# The volumes of each node. They cannot be changed later: the volume claims of a StatefulSet are immutable.
storage:
  className: "" # empty: the cluster's default storage class
  log: 2Gi
  backup: 1Gi

# With this memory limit, a node keeps to 76Mi, and the rest is for commands under `kubectl exec`. With any other, it may use
# all of it, unless `settings` has SlimFaas__MaxMemoryBytes (docs/operations/helm.md).
resources:
  limits:
    memory: 176Mi
    cpu: 400m
  requests:
    memory: 76Mi
    cpu: 250m

service:
  type: ClusterIP # or NodePort, or LoadBalancer
  nodePort: 0 # 0: any free port
  annotations: {}

# The Service NAME-nodes, through which the nodes find each other.
headlessService:
  annotations: {}

serviceAccount:
  annotations: {}

# Where people open the dashboard, as https://jobs.example.com. Notifications link to it.
publicUrl: ""

# Callers of an Ingress should be external. docs/operations/helm.md says what that needs of its controller.
ingress:
  enabled: false
  className: "" # empty: the cluster's default class
  annotations: {}
  hosts: [] # as {host: jobs.example.com}, optionally with paths: [{path: /job, pathType: Prefix}]
  tls: [] # as in an Ingress: {secretName: jobs-tls, hosts: [jobs.example.com]}

# Only nodes may connect to the peer port. Nodes may connect only to peers, DNS, ports 443 and 6443 (for the
# API server), and Istio's ports.
networkPolicy: true

# More egress rules of that NetworkPolicy, for example for an email server, or for webhooks on other ports than 443.
extraEgress: []

# Accept callers from anywhere that present a token of a service account of this namespace. This needs a ClusterRole,
# which the person who installs the chart must be allowed to grant.
tokens: false

# Name of a Secret whose key `tokens` has one name:token per line, optionally with a role and jobs, for the
# dashboard and for REST (docs/access.md). A change of the Secret takes effect without a restart.
accessTokensSecret: ""

# The role of the namespace's pods and service accounts: admin, operate, trigger or read (docs/access.md). Empty: they
# start and schedule all jobs with any overrides, but see no values of variables and cannot back up or change the cluster.
# The pods of `archive` and `backup` get the role backup by an annotation.
internalRole: ""

# Name of a Secret with tls.crt and tls.key. Port 5000 then serves only HTTPS (docs/operations/https.md).
httpsSecret: ""

# Mutual TLS between the nodes. docs/operations/kubernetes.md says how to change it for a running cluster.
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

podLabels: {}

# Leaves runAsUser, runAsGroup and fsGroup out of all pods, since OpenShift assigns them, and allows its DNS port 5353.
openshift: false

# null removes a key, or a whole context.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: ["ALL"]

priorityClassName: ""
nodeSelector: {}
tolerations: []
# The nodes prefer different zones. A podAntiAffinity here replaces that preference.
affinity: {}

# For the Prometheus Operator. `labels` are those by which your Prometheus selects such objects.
podMonitor:
  enabled: false
  labels: {}
  interval: "" # empty: Prometheus' default
  tlsConfig: {} # needed with httpsSecret, as {serverName: jobs.example.com}

# The alerts of deploy/monitoring/alerts.yaml, for this release only.
prometheusRule:
  enabled: false
  labels: {}
  job: "" # the label `job` of the nodes' metrics; empty: that of the PodMonitor

# Runs the archiver (docs/operations/audit.md), if there is a destination. It shares the nodes' image, security contexts,
# priorityClassName, nodeSelector and tolerations.
archive:
  destination: "" # s3://BUCKET/PREFIX, or a directory in /archive, such as /archive/jobs; the index goes beside it
  keySecret: "" # name of a Secret whose key `key` is the private key file
  claim: "" # name of a PersistentVolumeClaim, which is mounted at /archive
  environmentSecret: "" # name of a Secret with variables, such as AWS_ACCESS_KEY_ID
  serviceAccount: "" # for credentials that come with one
  podLabels: {}
  podAnnotations: {}
  url: "" # empty: this release's Service, as NAME.NAMESPACE.svc; with httpsSecret, the certificate must have that name
  caSecret: "" # with httpsSecret and a private CA: name of a Secret with ca.crt
  args: [] # further flags, such as --interval=10m
  resources:
    limits:
      memory: 256Mi
      cpu: 400m # or the request, if that is higher
    requests:
      memory: 128Mi
      cpu: 50m

# Runs `slimjobs cluster backup` as a CronJob (docs/operations/helm.md), if there is a schedule. It shares the nodes' image,
# resources, security contexts, priorityClassName, nodeSelector and tolerations.
backup:
  schedule: "" # in UTC, for example "0 * * * *"
  claim: "" # name of a PersistentVolumeClaim, which is mounted at /backups
  url: "" # as under `archive`
  caSecret: "" # as under `archive`
  environmentSecret: "" # name of a Secret with variables, such as SLIMJOBS_TOKEN
  podAnnotations: {}

# Do not set this. It is missing after an upgrade from 0.1.0 with --reuse-values, which then keeps the security contexts.
valuesVersion: 2
