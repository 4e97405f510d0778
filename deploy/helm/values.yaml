# docs/operations/kubernetes.md explains how to install and operate the chart.

# Permanent id of the region, which every ciphertext contains, such as cn-hangzhou-self. Required.
region: ""
# Permanent account number, as used in ARNs. Write it in quotes.
account: "100000000000001"
# Number of nodes: 1, 3, 5, 7 or 9.
replicas: 3
# The chart lowers replicas only to this number. Pass it with --set for one upgrade, once the other nodes are demoted.
shrinkTo: 0
# Set this to true after the first install. Pods without data then join the region or wait, and never create an empty one.
# The chart then generates no Secret either: it reuses its earlier one, or needs existingSecret.
regionExists: false
# RollingUpdate restarts healthy pods even while another is down. With OnDelete, you evict the pods after each change.
updateStrategy: RollingUpdate

# The objects are named RELEASE-meridian, or RELEASE-ALIAS if a parent chart gives this chart an alias. nameOverride
# replaces the second part, and fullnameOverride the whole name. Both are permanent: the volumes carry the name.
nameOverride: ""
fullnameOverride: ""

image:
  repository: meridian
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets with credentials for the registry.
  pullSecrets: []

# Name of a Secret with the files root.key, root.secret and join.secret. If it is empty, the first install generates
# a Secret. Tools that only render the chart, such as helm template and Argo CD, must set it.
existingSecret: ""

# The keys that open the region's keyring. Each node keeps its own node key on its data volume.
seal:
  # Whether the Secret has root.key. Set it to false only after "meridian seal remove root".
  rootKey: true
  # Name of a further Secret, which the pods mount at /seal: a provider's token and CA, or the recovery key for a
  # restore. Choose the provider with seal.type in settings.
  secret: ""

# The data volume of each node. Kubernetes does not let an upgrade change these values.
storage:
  size: 10Gi
  # The default is the cluster's default class.
  className: ""

# Scheduled backups, on one ReadWriteMany volume that all nodes share.
backups:
  # An install that generates the Secret must set this to true or false. Otherwise, null means false.
  enabled: null
  every: 1h
  keep: 48
  # Name of a PersistentVolumeClaim. If it is empty, the chart creates a claim with the size and class below.
  existingClaim: ""
  size: 10Gi
  className: ""

# A CronJob that copies the backups and the revocation list out of the cluster, with the rclone of helper.image. It needs
# backups.enabled, regionExists, and the Secret NAME-offsite with rclone's variables, where NAME is the StatefulSet's name.
# It is suspended while maintenance.args is set. In a new cluster, leave it off until the restore is complete.
offsite:
  enabled: false
  # The remote and the directory, such as offsite:kms-backups. Each new or rebuilt region needs an empty directory.
  to: ""
  # Every minute, because the revocation list changes between backups.
  schedule: "* * * * *"
  # Older files are not copied. Keep this below the age at which you expire the copies, or they would come back.
  maxAgeDays: 29
  # A copy that takes longer is stopped, so that the next one can start. Allow enough time to upload several backups.
  timeoutSeconds: 1800

# The Service through which applications call the API.
service:
  type: ClusterIP
  port: 9410
  annotations: {}
  # Additional host names that clients use, such as a load balancer's. The API's certificate includes them.
  # In a pair, the first one that both regions have is the shared name.
  names: []
  # The HOST or HOST:PORT at which other regions and outside clients reach this Service. "region describe" and
  # "user create" print it, and the API's certificate includes it. The default is the Service's name in the cluster.
  advertise: ""
  # The networks that may connect to a Service of the type LoadBalancer. An empty list admits every source.
  loadBalancerSourceRanges: []
  # The networks of the balancers in front of a pair. If there are any, the Service also has the health port 9412, and
  # the network policy opens it to them. That port also serves status and metrics, without authentication.
  healthFrom: []
  # Further fields of the Service's spec, such as externalTrafficPolicy.
  spec: {}
clusterDomain: cluster.local

# Further settings of the server, by path (log.level: debug) or nested. See docs/reference/configuration.md.
# Quote text that YAML would read as a number or a boolean, such as "01" or "no".
settings: {}

resources:
  requests: { cpu: 250m, memory: 256Mi }
  limits: { memory: 2Gi }

antiAffinity:
  # Whether two nodes must (true) or only should (false) run in different places. Use false on a test cluster.
  required: true
  # The label that defines a place. Use topology.kubernetes.io/zone to spread the nodes across zones.
  topologyKey: kubernetes.io/hostname
# A constraint without a labelSelector selects the region's nodes.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# Meridian never calls the Kubernetes API. An account serves a provider's workload identity, or an admission policy.
serviceAccount:
  create: false
  # The default is the name of the other objects with create, and otherwise the namespace's default account.
  name: ""
  annotations: {}
  automountToken: false

# Further environment variables (EnvVar), volumes and mounts, for the nodes and the maintenance Job.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The pod's user and groups. Set them to null on OpenShift, which assigns its own. Further fields add to the chart's
# runAsNonRoot, seccompProfile and fsGroupChangePolicy, or replace them.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532

# Only the region's own pods reach the cluster port. The lists name the other sources (NetworkPolicyPeer) that may
# reach the API and the ops port. An empty list admits every source. With service.healthFrom, an empty opsFrom admits
# only those networks and the pods of this cluster.
networkPolicy:
  enabled: true
  apiFrom: []
  opsFrom: []

# These objects need the Prometheus Operator. Use the labels that your Prometheus selects.
serviceMonitor:
  enabled: false
  interval: 10s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# While args is set, all nodes are stopped, and a Job runs "meridian ARGS" on the volume of the pod with this ordinal.
# Restore and recovery use it.
maintenance:
  args: []
  ordinal: 0

# A pod with a shell, tar and rclone, which mounts the backups. Render it when you need it, as
# docs/operations/kubernetes-repairs.md shows.
helper:
  enabled: false
  image: docker.io/rclone/rclone:1.68.2
  # The pod whose data volume it also mounts, and that pod's host if it has one.
  pod: ""
  host: ""
