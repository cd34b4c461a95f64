<!-- The broker of the scenario openwire.SystemUsage. ActiveMQ itself can start with this file, too. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://www.springframework.org/schema/beans
      http://www.springframework.org/schema/beans/spring-beans.xsd
      http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="shop" useJmx="false"
      dataDirectory="${activemq.data}">
    <destinationPolicy><policyMap><policyEntries>
      <policyEntry queue="memory"><pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy></policyEntry>
    </policyEntries></policyMap></destinationPolicy>
    <persistenceAdapter>
      <kahaDB directory="${activemq.data}/kahadb" journalMaxFileLength="512kb" cleanupInterval="500"
          checkpointInterval="250"/>
    </persistenceAdapter>
    <systemUsage>
      <systemUsage sendFailIfNoSpace="true">
        <memoryUsage><memoryUsage limit="2 mb"/></memoryUsage>
        <storeUsage><storeUsage limit="6 mb"/></storeUsage>
        <tempUsage><tempUsage limit="2 mb"/></tempUsage>
      </systemUsage>
    </systemUsage>
    <transportConnectors>
      <transportConnector uri="tcp://127.0.0.1:${openwire.port:61616}?maximumConnections=2"/>
    </transportConnectors>
  </broker>
</beans>
