#!/bin/bash
# Runs a command of troika, or what a compose file runs in the image of RabbitMQ, ActiveMQ or RocketMQ.

# This option must not change which server starts.
forget=
if [[ "$*" == ?(serve )--forget-settings ]]; then
    forget=--forget-settings
    set --
fi
[ $# -gt 0 ] || set -- serve

# Apache's image of RocketMQ takes a role. Those of foxiswho have one each, which only their volumes tell.
case "${NODE_ROLE:-} ${1:-}" in
    "nameserver "* | *" nameserver") set -- mqnamesrv "${@:2}" ;;
    "broker "* | *" broker") set -- mqbroker "${@:2}" ;;
    "controller "* | *" controller") set -- mqcontroller "${@:2}" ;;
esac
if [ "$*" = serve ] && [ -z "${TROIKA_USER:-}${TROIKA__ROCKETMQ__FILE:-}" ]; then
    if [ -f /etc/rocketmq/broker.conf ]; then
        set -- mqbroker -c /etc/rocketmq/broker.conf
    elif [ -d /opt/store ] && [ -d /opt/logs ]; then
        if [ -n "${NAMESRV_ADDR:-}" ]; then set -- mqbroker; else set -- mqnamesrv; fi
    fi
fi

# An activemq.xml may be mounted without the files that it names. A mounted folder is left alone.
has_xml=
for home in /opt/*activemq* /usr/local/*activemq*; do
    [ -f "$home/conf/activemq.xml" ] || continue
    has_xml=yes
    if ! grep -q " $home " /proc/self/mountinfo; then
        [ ! -w "$home" ] || mkdir -p "$home/data"
        if [ -w "$home/conf" ] && ! grep -q " $home/conf " /proc/self/mountinfo; then
            cp -n /usr/share/troika/activemq/* "$home/conf"
        fi
    fi
    # Health checks look for this file, and for `activemq` among the processes.
    data=${ACTIVEMQ_DATA:-$home/data}
    [ ! -w "$data" ] || export ACTIVEMQ_PIDFILE=${ACTIVEMQ_PIDFILE:-$data/activemq.pid}
done

# RocketMQ's images work in its folder of scripts.
if [ "$PWD" = / ] && [[ " $*" == *[\ \;]@(./mq|?(./)@(play|runbroker|runserver).sh)* || "$*" == *../conf/* ]]; then
    cd "${ROCKETMQ_HOME:-}/bin" || exit
fi

# A script has the same effect in every folder, with whatever version in its name.
if [[ "${1##*/}" == @(sh|bash) && "${2:-}" == */* && "$2" != *' '* && ! -e "$2" ]]; then
    shift
fi
if [[ "${1:-}" == */* && ! -e "$1" ]]; then
    case "${1##*/}" in
        run.sh) set -- serve ;;
        mq* | tools.sh | activemq | rabbitmq*) set -- "${1##*/}" "${@:2}" ;;
    esac
fi

# With a cookie or a node's name, it is meant for RabbitMQ's cluster. `troika serve` opens no port for other nodes.
if [ "$*" = serve ]; then
    node=${RABBITMQ_ERLANG_COOKIE:-}${RABBITMQ_ERL_COOKIE:-}${RABBITMQ_NODENAME:-}${RABBITMQ_NODE_NAME:-}
    node+=${RABBITMQ_ERLANG_COOKIE_FILE:-}${RABBITMQ_ERL_COOKIE_FILE:-}${RABBITMQ_NODE_NAME_FILE:-}
    arguments="${RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS:-} ${RABBITMQ_SERVER_START_ARGS:-}"
    if [[ -n $node || $arguments == *-setcookie* || -f /var/lib/rabbitmq/.erlang.cookie ]]; then
        set -- rabbitmq-server
    elif [ -n "$has_xml" ]; then
        set -- activemq console
    fi
fi
[ -z "$forget" ] || set -- "$@" "$forget"
if [[ "${1:-}" == */* ]] || type -P -- "${1:-}" > /dev/null; then
    exec "$@"
fi
exec /usr/bin/troika "$@"
