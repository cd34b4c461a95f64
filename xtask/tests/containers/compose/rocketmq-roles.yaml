# Without commands, and with one volume for both.
x-check:
  client: remoting
  files: {broker.conf: "brokerName=west\nnamesrvAddr=names:9876", store/commitlog/00000000000000000000: theirs}
  says: has RocketMQ's data
services:
  names:
    image: troika:0.6.0
    environment: [TROIKA_TRUST=private]
    ports: ["9876:9876"]
    volumes: ["./logs:/opt/logs", "./store:/opt/store"]
  broker:
    image: troika:0.6.0
    environment: [TROIKA_TRUST=private, TROIKA__START_EMPTY=true]
    volumes: ["./logs:/opt/logs", "./store:/opt/store", "./broker.conf:/etc/rocketmq/broker.conf"]
