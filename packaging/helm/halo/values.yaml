# docs/kubernetes.md shows how to install and operate the chart.

# 1: one node with one copy of all data. 3 or more: a cluster. One cannot become the other.
replicas: 1

image:
  # No image is published yet. Build one with ./dev container, and push it to your registry.
  repository: localhost/halo
  # Default: the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# The region that clients sign for. It cannot change.
region: us-east-1

# The first S3 key, and the password of the console's user "admin". They apply when the data is created.
# Halo generates those that are empty.
admin:
  accessKey: ""
  secretKey: ""
  password: ""
  # Instead: a Secret with the keys accessKey, secretKey and password.
  existingSecret: ""

# Buckets, policies and users, with the meaning that docs/declarations.md gives. Removing one of them here does not delete it.
buckets: []
#  - name: backup
#    versioning: true
#    lock: {mode: COMPLIANCE, days: 30}
#    lifecycle:
#      - {prefix: tmp/, expireDays: 7, noncurrentDays: 30, abortUploadsDays: 1}
policies: []
#  - name: list-buckets
#    document:
#      Version: "2012-10-17"
#      Statement: [{Effect: Allow, Action: "s3:ListAllMyBuckets", Resource: "*"}]
users: []
#  - name: restic
#    accessKey: restic               # default: the name
#    existingSecret: restic          # or secretKey: "..."
#    existingSecretKey: secretKey
#    buckets: {backup: read-write}   # or read
#    policies: [list-buckets]

# The claim of a single node, or each disk's claim in a cluster. Kubernetes does not let an upgrade change these.
persistence:
  size: 20Gi
  # Empty: the default class. "-": no class.
  storageClass: ""
  # For a single node: a claim that you made, such as one with the volume of a container.
  existingClaim: ""

# With 3 or more replicas.
cluster:
  # Claims for objects in each pod.
  disks: 1
  # The claim for each pod's metadata. Give it the fastest class.
  metadata:
    size: 10Gi
    storageClass: ""
  # Copies of each object, and the number of disks that the ring is sized for. They cannot change.
  copies: 3
  expectedDisks: 24
  # About one for each node. It can only rise.
  shards: 8
  # 3, or 5 to survive two failed nodes.
  metadataCopies: 3
  # Raise it to add a root key for encryption.
  rootKeys: 1
  # A label of Kubernetes's nodes, such as topology.kubernetes.io/zone. Copies are then spread over its values, and the pods get the right to
  # read nodes. Empty: each pod is a zone.
  zoneLabel: ""
  # false lets pods share a Kubernetes node, whose loss can then lose data. For tests.
  onePodPerNode: true
  # How long a pod may wait for the others before it is stopped anyway.
  stopTimeoutSeconds: 86400
  # Start the pods without their nodes, for a restore.
  maintenance: false
  domain: cluster.local

# More keys of node.toml, by section: {log: {format: json}}. See docs/configuration.md.
settings: {}

# Lets STS accept the tokens of this Kubernetes cluster's service accounts.
serviceAccountTokens:
  enabled: false
  # As `kubectl get --raw /.well-known/openid-configuration` prints it.
  issuer: https://kubernetes.default.svc.cluster.local

tls:
  # A Secret of the type kubernetes.io/tls. S3 and the console then use HTTPS. Renewals need no restart.
  existingSecret: ""

# Both Services also take a nodePort.
service:
  type: ClusterIP
  port: 9000
  annotations: {}

console:
  service:
    type: ClusterIP
    port: 9777
    annotations: {}
  ingress:
    enabled: false
    className: ""
    host: ""
    tlsSecret: ""
    annotations: {}

# For S3. Raise your controller's limit for request bodies, and turn its buffering off. With tls.existingSecret, tell it that the backend uses HTTPS.
# With either Ingress, list the controller's addresses in settings.http.trusted_proxies: otherwise all clients count as one, and ten wrong
# passwords of anybody lock a user out.
ingress:
  enabled: false
  className: ""
  host: ""
  tlsSecret: ""
  annotations: {}

# Both need the Prometheus operator.
metrics:
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  rules:
    enabled: false
    labels: {}

# "::" in a cluster with IPv6.
listen: 0.0.0.0

resources:
  requests:
    cpu: 100m
    memory: 256Mi

# For the init container, the sidecar and `helm test`.
helperResources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 256Mi}

# On OpenShift the three ids are left out.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

nameOverride: ""
fullnameOverride: ""
podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Replaces the rule of cluster.onePodPerNode if it has a podAntiAffinity.
affinity: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
