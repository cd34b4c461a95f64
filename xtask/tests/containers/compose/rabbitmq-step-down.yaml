# Its start script gives up root, and then writes the settings.
x-check:
  client: amqp
  user: app
  password: sesame
  files:
    start.sh: |
      #!/bin/bash
      set -e
      if [ "$(id -u)" = 0 ]; then
          test "$(gosu 7 id -u) $(gosu 999 id -G) $(gosu rabbitmq:troika id -G)" = "7 999 10001"
          if gosu stranger true || gosu rabbitmq:strangers true; then exit 1; fi
          apk update
          apk add --no-cache bash curl su-exec
          if apk add curl jq || apk upgrade; then exit 1; fi
          chown rabbitmq /var/lib/rabbitmq
          exec su-exec rabbitmq "$0" "$@"
      fi
      printf 'default_user = app\ndefault_pass = %s\n' "$1" > "$HOME/rabbitmq.conf"
      exec rabbitmq-server
  prepare: chmod +x start.sh
  runs_as: 999
services:
  mq:
    image: troika:0.6.0
    hostname: mq
    entrypoint: [/start.sh, sesame]
    environment: {RABBITMQ_CONFIG_FILE: /var/lib/rabbitmq/rabbitmq.conf}
    ports: ["5673:5672"]
    volumes: ["./start.sh:/start.sh", "./data:/var/lib/rabbitmq"]
    healthcheck: {test: gosu rabbitmq rabbitmq-diagnostics -q check_running}
