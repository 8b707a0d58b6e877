# Every node has this file. What differs comes from the environment; the defaults suit the Dockerfile.
data:
  dir: ${DATA_DIR:-/var/lib/litefs}     # DATABASE must be DATA_DIR/db/notes.db
http:
  addr: ${HTTP_ADDR:-0.0.0.0:20202}     # for the other nodes
security:
  secret: ${LITEFS_SECRET}              # from "litefs secret new"; the same on every node

lease:
  type: raft
  hostname: ${NODE_NAME}
  advertise-url: ${NODE_URL}            # http://node1:20202
  raft:
    peers: ${PEERS}                     # http://node1:20202,http://node2:20202,http://node3:20202
  promote: true                         # a starting node becomes the primary, and stays it while it migrates

backup:
  url: ${BACKUP_URL}                    # s3://bucket/notes. LITEFS_BACKUP_KEY encrypts it

proxy:
  addr: ${PROXY_ADDR:-0.0.0.0:8080}     # for browsers
  target: ${APP_ADDR:-127.0.0.1:8081}
  db: notes.db
  passthrough: [/healthz, /static/*]
  primary-redirect-timeout: 15s         # writes wait for an election

exec:
  - cmd: python3 migrate.py             # if it fails, the node ends, and the other nodes go on
    if-candidate: true
  - cmd: gunicorn --bind ${APP_ADDR:-127.0.0.1:8081} --threads 8 --keep-alive 0 app:app
