# The same on each machine. The variables come from .env.
data:
  dir: /var/lib/litefs
serve:
  dir: ${APP_DIR}                       # the databases are found here
files:
  dir: ${APP_DIR}                       # and all else in it is replicated too
  exclude: []                           # as [log, cache]
security:
  secret: ${LITEFS_SECRET}

cluster:
  id: "${CLUSTER_ID}"
  first-data: ${FIRST_DATA:-}           # which node brings the data of a new cluster
lease:
  type: raft
  hostname: ${MACHINE}
  advertise-url: http://${MACHINE}:20202
  raft:
    peers: ${PEERS}

backup:
  url: ${BACKUP_URL}
  key: ${LITEFS_BACKUP_KEY}
  hide-credentials: true                # the application does not get the bucket's key
  restore-if-empty: true                # if all disks are lost

proxy:
  addr: ":20280"                        # no image is likely to use this port
  target: 127.0.0.1:${APP_PORT}
  primary-redirect-timeout: 30s         # requests wait for an election

exec:
  - cmd: ${APP_COMMAND}
    if-primary: true
    restart: always
