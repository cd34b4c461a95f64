x-check:
  client: remoting
  grpc: 9081
  files: {proxy.json: '{"grpcServerPort": 9081}'}
  runs_as: 10001
services:
  names:
    image: troika:0.6.0
    command: su rocketmq -s /bin/bash -c 'mktemp | sort | xargs rm && exec nohup sh mqnamesrv'
    environment: [TROIKA_TRUST=private]
    ports: ["9876:9876"]
    healthcheck: {test: "timeout 9 sh -c 'echo > /dev/tcp/localhost/9876' && env A=1 sh -c '</dev/tcp/localhost/9876'"}
  proxy:
    image: troika:0.6.0
    command: runuser -u rocketmq -p -- sh mqproxy
    user: root
    environment: [TROIKA_TRUST=private, "NAMESRV_ADDR=names:9876"]
    ports: ["9081:9081"]
    volumes: ["./proxy.json:/home/rocketmq/rocketmq-5.3.1/conf/rmq-proxy.json"]
  broker:
    image: troika:0.6.0
    command: sh /home/rocketmq/rocketmq-5.3.1/bin/mqbroker -c ../conf/broker.conf
    environment: [TROIKA_TRUST=private, "NAMESRV_ADDR=names:9876"]
    volumes: ["./store:/home/rocketmq/store", "./logs:/home/rocketmq/logs"]
    healthcheck:
      test: sh mqadmin clusterList | grep broker-a && grep "boot success" /home/rocketmq/logs/rocketmqlogs/broker.log
