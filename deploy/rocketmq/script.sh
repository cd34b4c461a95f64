#!/bin/sh
# Installed under the names of RocketMQ's scripts. Guides start these with `sh`, which a link cannot serve.
export ROCKETMQ_HOME="${ROCKETMQ_HOME:-$(dirname "$0")/..}"
exec /usr/bin/troika "${0##*/}" "$@"
