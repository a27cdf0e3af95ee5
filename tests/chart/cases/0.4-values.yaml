# The values of release 0.4, with their defaults.
admin: {accessKey: '', existingSecret: '', password: '', secretKey: ''}
affinity: {}
buckets: []
cluster:
  copies: 3
  disks: 1
  domain: cluster.local
  expectedDisks: 24
  maintenance: false
  metadata: {size: 10Gi, storageClass: ''}
  metadataCopies: 3
  onePodPerNode: true
  rootKeys: 1
  shards: 8
  stopTimeoutSeconds: 86400
  zoneLabel: ''
console:
  ingress:
    annotations: {}
    className: ''
    enabled: false
    host: ''
    tlsSecret: ''
  service:
    annotations: {}
    port: 9777
    type: ClusterIP
extraEnv: []
extraVolumeMounts: []
extraVolumes: []
fullnameOverride: ''
helperResources:
  limits: {memory: 256Mi}
  requests: {cpu: 10m, memory: 32Mi}
image:
  pullPolicy: IfNotPresent
  pullSecrets: []
  repository: localhost/halo
  tag: ''
ingress:
  annotations: {}
  className: ''
  enabled: false
  host: ''
  tlsSecret: ''
listen: 0.0.0.0
metrics:
  rules:
    enabled: false
    labels: {}
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
nameOverride: ''
nodeSelector: {}
persistence: {existingClaim: '', size: 20Gi, storageClass: ''}
podAnnotations: {}
podLabels: {}
podSecurityContext:
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  runAsGroup: 10001
  runAsNonRoot: true
  runAsUser: 10001
  seccompProfile: {type: RuntimeDefault}
policies: []
priorityClassName: ''
region: us-east-1
replicas: 1
resources:
  requests: {cpu: 100m, memory: 256Mi}
service:
  annotations: {}
  port: 9000
  type: ClusterIP
serviceAccountTokens: {enabled: false, issuer: 'https://kubernetes.default.svc.cluster.local'}
settings: {}
tls: {existingSecret: ''}
tolerations: []
users: []
