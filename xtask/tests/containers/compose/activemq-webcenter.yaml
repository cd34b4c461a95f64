x-check:
  client: stomp
  files: {data/kahadb/db.data: theirs}
  says: has ActiveMQ's data
services:
  mq:
    image: troika:0.6.0
    command: /app/run.sh
    environment:
      {TROIKA_TRUST: private, TROIKA__START_EMPTY: "true", ACTIVEMQ_ADMIN_LOGIN: ops, ACTIVEMQ_ADMIN_PASSWORD: sesame}
    ports: ["61613:61613"]
    volumes: ["./data:/data/activemq", "./log:/var/log/activemq"]
