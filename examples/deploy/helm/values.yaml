# NAME below is the release's name, unless you set this one.
fullnameOverride: ""
replicaCount: 3
# How many pods vote when a cluster begins. README.md shows how to change the voters of one that runs.
voters: 3

app:
  image:
    repository: ""                      # required
    tag: ""                             # required, unless there is a digest
    digest: ""
    pullPolicy: ""
  # Runs the application on the primary alone, and replicates all files in databaseDir. It needs `command` and
  # `databaseDir`, and cannot be changed after the installation. README.md says what else differs.
  standby: false
  command: []                           # empty: the image's
  args: []
  # Listen on 127.0.0.1 only. A request that bypasses the proxy waits for no replica, and cannot write on one.
  port: 8081
  # The application finds the databases here, and neither the node's socket nor its keys.
  databaseDir: /var/lib/litefs/db
  healthPath: ""                        # for the readiness probe, as /healthz; empty: no probe
  env: []
  envFrom: []
  # A shell command that runs in each pod before the application, as examples/webapp/migrate-beside-node does.
  # The image needs `sh` and `litefs`, which reaches the node with `-data /var/lib/litefs`.
  migrate: ""
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true        # /tmp can be written
    capabilities: {drop: [ALL]}
  volumeMounts: []                      # of extraVolumes

litefs:
  image:
    repository: litefs                  # where you have pushed it
    tag: ""                             # empty: the chart's appVersion
    digest: ""
    pullPolicy: ""
  # Any keys of litefs.yml, as {backup: {retention: 7d}}. They win over the chart's. Put secrets into variables.
  config: {}
  # A pod is ready while its node is at most so far behind. With "", pods without a primary serve old data, but a
  # rollout no longer waits for each node to reach the primary.
  maxLag: 10s
  env: []
  # Set no limit of CPU: every response waits while the node is throttled.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL]}
  volumeMounts: []

# The cluster's secret and the backup's key, each made by `litefs secret new`. The chart invents neither, because a key
# that exists only in the cluster is lost with it.
secret:
  name: ""                              # of a Secret with litefs.secret and backup.key; empty: NAME-keys
  # Or give them here, with --set-file, and the chart makes that Secret.
  clusterSecret: ""
  backupKey: ""

backup:
  enabled: true
  url: ""                               # as s3://BUCKET/PREFIX; empty: BACKUP_URL in the Secret below
  endpoint: ""                          # for a server other than Amazon's, Google's or Azure's
  region: ""
  # A Secret with variables for the node, as AWS_ACCESS_KEY_ID. Turn it off if the service account has an identity.
  credentials:
    fromSecret: true
    secretName: ""                      # empty: NAME-bucket

# Each pod's volume: a disk, not a network file system. Kubernetes refuses to change these after the installation.
storage:
  size: 10Gi
  className: ""                         # empty: the default class

service:
  type: ClusterIP
  port: 80
  annotations: {}
# The Service NAME-primary. The node's account may change it in any way; only the node's container has that token.
primaryService:
  enabled: true
ingress:
  enabled: false
  className: ""
  host: ""
  tlsSecretName: ""
  annotations: {}
# Opens port 20202 only to the nodes, to pods with the label NAME-client=true, and to `clients`.
networkPolicy:
  enabled: true
  clients: []                           # as a namespaceSelector for Prometheus
podDisruptionBudget:
  enabled: true
serviceAccount:
  annotations: {}

# All containers need the same user, because they write the same files.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch   # else each start would change the databases' permissions
  seccompProfile:
    type: RuntimeDefault
minReadySeconds: 30                     # as long as the cluster's DNS may keep a pod's former address
terminationGracePeriodSeconds: 90       # for the application, a handoff and the backup's last upload
imagePullSecrets: []
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
topologySpreadConstraints: []           # empty: evenly over the machines, and if possible over the zones
extraVolumes: []
