#!/bin/bash
# replace.sh IMAGE OPTION...: starts the image with what a compose file gives RabbitMQ's. The options are podman's.
set -eu
image=$1
options=("${@:2}")
podman() { command podman "${options[@]}" "$@"; }
name=$image-rabbitmq
trap 'podman logs "$name" || true; podman rm --force --volumes --time 10 "$name"' EXIT

# The volume as RabbitMQ has left it.
mkdir -p volume/mnesia
echo theirs > volume/mnesia/queues
chmod 1777 volume
printf 'load_definitions = /definitions.json\r\nloopback_users.guest = false\r\n' > rabbitmq.conf
echo '{"queues": [{"vhost": "shop", "name": "orders", "durable": true}]}' > definitions.json
chmod 644 rabbitmq.conf definitions.json

podman run --detach --name "$name" --read-only --network none --ulimit nofile=1024:1024 --ulimit nproc=1024:1024 \
    --volume "$PWD/volume:/var/lib/rabbitmq" --volume "$PWD/rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro" \
    --volume "$PWD/definitions.json:/definitions.json:ro" \
    --env RABBITMQ_DEFAULT_USER=app --env RABBITMQ_DEFAULT_PASS=sesame --env RABBITMQ_DEFAULT_VHOST=shop \
    --health-cmd 'rabbitmq-diagnostics -q ping && rabbitmq-diagnostics -q check_port_connectivity' \
    "$image" bash -c 'rabbitmq-server'
until podman healthcheck run "$name"; do
    test "$SECONDS" -lt 900
    sleep 0.2
done
podman exec "$name" rabbitmqctl authenticate_user app sesame
podman exec "$name" sh -c 'rabbitmqctl -p shop list_queues | grep orders'
test -f volume/troika/node
# Like RabbitMQ, `rabbitmq-server` makes a cookie if there is none.
test "$(find volume -path volume/troika -prune -o -type f -print | LC_ALL=C sort | xargs)" = \
    "volume/.erlang.cookie volume/mnesia/queues"
