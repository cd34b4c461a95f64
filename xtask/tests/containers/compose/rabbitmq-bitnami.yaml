x-check: {client: amqp, user: user, password: sesame, runs_as: 10001}
services:
  mq:
    image: troika:0.6.0
    read_only: true
    environment: [RABBITMQ_PASSWORD=sesame, RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS=true]
    ports: ["5672:5672"]
    volumes: ["data:/bitnami/rabbitmq/mnesia"]
    healthcheck: {test: [CMD, curl, -fsu, "user:sesame", "http://localhost:15672/api/overview"]}
volumes:
  data:
