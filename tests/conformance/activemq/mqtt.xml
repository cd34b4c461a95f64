<!-- The broker with which MQTT is compared. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://www.springframework.org/schema/beans
      http://www.springframework.org/schema/beans/spring-beans.xsd
      http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" dataDirectory="${activemq.data}">
    <transportConnectors>
      <transportConnector name="mqtt" uri="mqtt://127.0.0.1:${mqtt.port}"/>
      <transportConnector name="ws" uri="ws://127.0.0.1:${ws.port}"/>
      <transportConnector name="stomp" uri="stomp://127.0.0.1:${stomp.port}"/>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:${openwire.port}"/>
    </transportConnectors>
  </broker>
</beans>
