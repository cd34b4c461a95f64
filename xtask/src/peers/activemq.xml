<!-- A broker of ActiveMQ for `cargo xtask differential activemq`. OPENWIRE, STOMP and DATA are replaced. -->
<beans xmlns="http://www.springframework.org/schema/beans"
       xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
       xsi:schemaLocation="http://www.springframework.org/schema/beans
         http://www.springframework.org/schema/beans/spring-beans.xsd
         http://activemq.apache.org/schema/core
         http://activemq.apache.org/schema/core/activemq-core.xsd">
  <!-- For the variables in jetty.xml. -->
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="localhost" dataDirectory="DATA">
    <managementContext>
      <managementContext createConnector="false"/>
    </managementContext>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:OPENWIRE"/>
      <transportConnector name="stomp" uri="stomp://127.0.0.1:STOMP"/>
    </transportConnectors>
  </broker>
  <import resource="file:${activemq.conf}/jetty.xml"/>
</beans>
