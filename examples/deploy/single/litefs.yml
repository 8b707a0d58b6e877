# One node whose only lasting copy is in a bucket. docs/deploy/single-container.md explains this file.
data:
  dir: /var/lib/litefs                  # the application opens /var/lib/litefs/db/notes.db
http:
  addr: 127.0.0.1:20202                 # no other node calls
security:
  secret: ${LITEFS_SECRET}              # so that no request which the application is tricked into can use that port

backup:
  url: ${BACKUP_URL}
  key: ${LITEFS_BACKUP_KEY}
  hide-credentials: true                # the application does not get the bucket's key
  restore-if-empty: true

durability:
  level: backup                         # the proxy holds each response until the bucket has the commits before it

proxy:
  addr: ":${PORT:-8080}"
  target: 127.0.0.1:8081
  db: notes.db

exec:
  - cmd: python3 migrate.py
  - cmd: gunicorn --bind 127.0.0.1:8081 --threads 8 --keep-alive 0 app:app
    stop-timeout: 5s                    # leaves time for the last upload, if the platform kills after 10 seconds
