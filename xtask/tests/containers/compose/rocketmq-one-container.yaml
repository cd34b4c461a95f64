x-check:
  client: remoting
  files: {broker.conf: storePathRootDir=/srv/messages}
services:
  mq:
    image: troika:0.6.0
    command: sh -c "./mqnamesrv & exec ./mqbroker -n mq:9876 -c /opt/rocketmq-4.9.7/conf/broker.conf"
    environment: [TROIKA_TRUST=private]
    ports: ["9876:9876"]
    volumes: ["./broker.conf:/opt/rocketmq-4.9.7/conf/broker.conf", "store:/srv"]
    healthcheck: {test: netstat -tlnp | grep 10911 && su rocketmq -c 'mkdir -p /home/rocketmq/own'}
volumes:
  store:
