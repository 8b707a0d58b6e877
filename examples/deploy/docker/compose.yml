# Three nodes, each with the application of examples/webapp. docs/deploy/docker.md explains this file.
name: notes

x-node: &node
  image: ${IMAGE:-notes:1}
  pull_policy: never                    # remove this once IMAGE names a registry of yours
  environment:                          # from the file .env
    LITEFS_SECRET: ${LITEFS_SECRET:?make one with "litefs secret new"}
    LITEFS_BACKUP_KEY: ${LITEFS_BACKUP_KEY:?make one with "litefs secret new"}
    BACKUP_URL: ${BACKUP_URL:?name a bucket, as s3://BUCKET/PREFIX}
    AWS_ACCESS_KEY_ID: ${AWS_ACCESS_KEY_ID:?the backup needs it}
    AWS_SECRET_ACCESS_KEY: ${AWS_SECRET_ACCESS_KEY:?the backup needs it}
    AWS_REGION: ${AWS_REGION:-}
    AWS_ENDPOINT_URL_S3: ${AWS_ENDPOINT_URL_S3:-}
  healthcheck:                          # the node has caught up, and the application answers
    test:
      - CMD-SHELL
      - >-
        litefs wait -timeout 1s &&
        python3 -c 'import urllib.request as r; r.urlopen("http://127.0.0.1:8081/healthz", timeout=3)'
    interval: 10s
    timeout: 8s
    start_period: 5m                    # for a restore, a first copy or a migration
  restart: unless-stopped
  stop_grace_period: 1m                 # for the last requests, the handoff and the last upload
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

# Only the proxies are published, and only to this machine.
services:
  node1:
    <<: *node
    hostname: node1
    ports: ["127.0.0.1:8001:8080"]
    volumes: ["node1:/var/lib/litefs", "./litefs.yml:/etc/litefs.yml:ro"]
  node2:
    <<: *node
    hostname: node2
    ports: ["127.0.0.1:8002:8080"]
    volumes: ["node2:/var/lib/litefs", "./litefs.yml:/etc/litefs.yml:ro"]
  node3:
    <<: *node
    hostname: node3
    ports: ["127.0.0.1:8003:8080"]
    volumes: ["node3:/var/lib/litefs", "./litefs.yml:/etc/litefs.yml:ro"]

volumes:
  node1:
  node2:
  node3:
