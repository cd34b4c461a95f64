<?xml version="1.0" encoding="ISO-8859-1"?>
<!-- The broker of observed.Connectors: JAAS, a key store, all transports, and Spring's spelling of beans. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://www.springframework.org/schema/beans
      http://www.springframework.org/schema/beans/spring-beans.xsd
      http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">
    <property name="locations"><value>file:${activemq.conf}/broker.properties</value></property>
  </bean>
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" useMirroredQueues="true">
    <destinationPolicy><policyMap><policyEntries>
      <bean xmlns="http://www.springframework.org/schema/beans"
          class="org.apache.activemq.broker.region.policy.PolicyEntry">
        <property name="queue" value="${ranked.queue}"/>
        <property name="prioritizedMessages" value="true"/>
      </bean>
    </policyEntries></policyMap></destinationPolicy>
    <plugins>
      <jaasAuthenticationPlugin configuration="shop"/>
      <authorizationPlugin><map><authorizationMap><authorizationEntries>
        <authorizationEntry queue=">" read="staff" write="staff,senders" admin="staff"/>
        <authorizationEntry topic=">" read="staff,senders" write="staff,senders" admin="staff,senders"/>
      </authorizationEntries></authorizationMap></map></authorizationPlugin>
      <timeStampingBrokerPlugin zeroExpirationOverride="3600000"/>
    </plugins>
    <sslContext><sslContext keyStore="file:${key.store}" keyStorePassword="${store.password}"/></sslContext>
    <transportConnectors>
      <transportConnector name="ssl" uri="ssl://127.0.0.1:${ssl.port}"/>
      <transportConnector name="stomp" uri="stomp+nio://127.0.0.1:${stomp.port}"/>
      <transportConnector name="stomps" uri="stomp+ssl://127.0.0.1:${stomps.port}"/>
      <transportConnector name="ws" uri="ws://127.0.0.1:${ws.port}"/>
      <transportConnector name="auto" uri="auto://127.0.0.1:${auto.port}"/>
      <transportConnector name="openwire" uri="nio://127.0.0.1:${openwire.port}"/>
    </transportConnectors>
  </broker>
</beans>
