#!/bin/sh
# Installed as mqbroker, mqnamesrv and mqshutdown. RocketMQ's guides start these with `sh`, which a link cannot serve.
exec /usr/bin/troika "${0##*/}" "$@"
