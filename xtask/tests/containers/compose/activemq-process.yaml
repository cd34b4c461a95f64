x-check:
  client: stomp
  files:
    activemq.xml: |
      <broker>
        <transportConnectors><transportConnector uri="stomp://0.0.0.0:61613"/></transportConnectors>
      </broker>
services:
  mq:
    image: troika:0.6.0
    ports: ["61613:61613"]
    volumes: ["./activemq.xml:/opt/apache-activemq/conf/activemq.xml:ro", "./data:/opt/apache-activemq/data"]
    healthcheck:
      test: test -s /opt/apache-activemq/data/activemq.pid && ps | grep -v grep | grep activemq
