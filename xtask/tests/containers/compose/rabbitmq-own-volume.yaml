# The volume is as RabbitMQ has left it.
x-check:
  client: amqp
  user: app
  password: sesame
  vhost: shop
  files: {data/mnesia/rabbit@mq/queues: theirs, data/.erlang.cookie: ACOOKIETHATRABBITMQMADE}
  prepare: chown -R 999:999 data; chmod 700 data; chmod 400 data/.erlang.cookie
  says: has RabbitMQ's data
  runs_as: 999
services:
  mq:
    image: troika:0.6.0
    hostname: mq
    command: bash -c "rabbitmq-plugins enable --offline rabbitmq_management && rabbitmq-server"
    environment:
      RABBITMQ_DEFAULT_USER: app
      RABBITMQ_DEFAULT_PASS: sesame
      RABBITMQ_DEFAULT_VHOST: shop
      TROIKA__START_EMPTY: "true"
    ports: ["5673:5672"]
    volumes: ["./data:/var/lib/rabbitmq"]
    healthcheck: {test: rabbitmq-diagnostics -q ping && nc -z localhost 5672}
