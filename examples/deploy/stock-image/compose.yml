# An unchanged image as active and standby: the same on each of three machines. docs/deploy/docker.md explains it.
name: app

services:
  app:
    image: ${IMAGE:?name the application's image}
    entrypoint: [/usr/local/bin/litefs, serve, -config, /etc/litefs.yml]        # it starts the image's own
    env_file: .env                      # for litefs.yml, and for the application
    ports:
      - "8080:20280"                    # the proxy. Never publish the application's own port
      - "20202:20202"                   # for the other nodes
    volumes:
      - {type: bind, source: ./litefs, target: /usr/local/bin/litefs, read_only: true, bind: {create_host_path: false}}
      - {type: bind, source: ./litefs.yml, target: /etc/litefs.yml, read_only: true, bind: {create_host_path: false}}
      - ./node:/var/lib/litefs
      - ./data:${APP_DIR:?name the directory in which the image keeps its data}
    cap_add: [SYS_PTRACE]               # to see which files the application has open, once it is another user
    healthcheck:                        # the image's own would fail on a standby
      test: [CMD, /usr/local/bin/litefs, wait, -config, /etc/litefs.yml, -timeout, 1s]
      interval: 10s
      start_period: 5m                  # for a restore or a first copy
    restart: unless-stopped
    stop_signal: SIGTERM                # the image may name one that only its application knows
    stop_grace_period: 1m               # for the last requests, the handoff and the last upload
