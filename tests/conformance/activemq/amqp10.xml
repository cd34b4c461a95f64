<!-- The broker with which AMQP 1.0 is compared. Only the connector with a transformer converts for other protocols. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://www.springframework.org/schema/beans
      http://www.springframework.org/schema/beans/spring-beans.xsd
      http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" schedulerSupport="true">
    <transportConnectors>
      <transportConnector name="amqp" uri="amqp://127.0.0.1:${amqp.port}"/>
      <transportConnector name="converting" uri="amqp://127.0.0.1:${auto.port}?transport.transformer=jms"/>
      <transportConnector name="ws" uri="ws://127.0.0.1:${ws.port}"/>
      <transportConnector name="stomp" uri="stomp://127.0.0.1:${stomp.port}"/>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:${openwire.port}"/>
    </transportConnectors>
  </broker>
</beans>
