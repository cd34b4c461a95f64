# Three nodes behind HAProxy, on one machine. In this directory:
#
#   openssl rand -base64 32 > cluster-secret
#   TROIKA_PASSWORD=… docker compose up --detach
#   docker exec troika-node-a-1 troika cluster status
#
# Clients log in as ops, at the usual ports of 127.0.0.1. The nodes run as user 10001, who must be able to read
# cluster-secret.
name: troika

x-node: &node
  image: troika:0.6.0
  read_only: true
  restart: unless-stopped
  secrets: [cluster-secret]

x-settings: &settings
  TROIKA_USER: ops
  TROIKA_PASSWORD: ${TROIKA_PASSWORD:?choose a password for the user ops}
  # Only for RocketMQ clients. It is stored unencrypted, so do not use the password.
  TROIKA_SECRET_KEY: ${TROIKA_SECRET_KEY:-}
  TROIKA__CLUSTER__NODES: node-a,node-b,node-c
  TROIKA__CLUSTER__SECRET_FILE: /run/secrets/cluster-secret
  # Where RocketMQ clients and stream clients reach the proxy.
  TROIKA__BROKER__ADVERTISED_HOST: 127.0.0.1

services:
  node-a:
    <<: *node
    environment:
      <<: *settings
      TROIKA__CLUSTER__ADVERTISE: node-a
    volumes: [node-a:/var/lib/troika]
  node-b:
    <<: *node
    environment:
      <<: *settings
      TROIKA__CLUSTER__ADVERTISE: node-b
    volumes: [node-b:/var/lib/troika]
  node-c:
    <<: *node
    environment:
      <<: *settings
      TROIKA__CLUSTER__ADVERTISE: node-c
    volumes: [node-c:/var/lib/troika]
  proxy:
    image: haproxy:3.0
    restart: unless-stopped
    volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro]
    ports:
      - 127.0.0.1:5672:5672
      - 127.0.0.1:61616:61616
      - 127.0.0.1:9876:9876
      - 127.0.0.1:10909:10909
      - 127.0.0.1:8081:8081
      - 127.0.0.1:10911:10911
      - 127.0.0.1:15672:15672
      - 127.0.0.1:8161:8161
      - 127.0.0.1:61613:61613
      - 127.0.0.1:61614:61614
      - 127.0.0.1:15674:15674
      - 127.0.0.1:1883:1883
      - 127.0.0.1:15675:15675
      - 127.0.0.1:5552:5552

volumes:
  node-a:
  node-b:
  node-c:

secrets:
  cluster-secret:
    file: cluster-secret
