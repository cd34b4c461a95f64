#!/bin/sh
# Runs a command of troika, or a program that a compose file for RabbitMQ or RocketMQ names.
case "${1:-} ${2:-}" in
    "sh mqbroker" | "sh mqnamesrv" | "sh ./mqbroker" | "sh ./mqnamesrv") shift ;;
esac
case "${1:-}" in
    sh | bash | troika | rabbitmq-server | /*) exec "$@" ;;
    ./mqbroker | ./mqnamesrv) program=${1#./} && shift && exec "$program" "$@" ;;
    *) exec /usr/bin/troika "$@" ;;
esac
