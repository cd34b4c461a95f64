<!-- What scheduled_routing.toml says, for ActiveMQ. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans
    http://www.springframework.org/schema/beans/spring-beans.xsd
    http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="localhost" schedulerSupport="true">
    <destinationInterceptors>
      <virtualDestinationInterceptor>
        <virtualDestinations>
          <virtualTopic name="VirtualTopic.>" prefix="Consumer.*."/>
          <compositeQueue name="in">
            <forwardTo>
              <queue physicalName="all"/>
              <filteredDestination selector="scheduledJobId IS NOT NULL" queue="fired"/>
            </forwardTo>
          </compositeQueue>
        </virtualDestinations>
      </virtualDestinationInterceptor>
      <mirroredQueue prefix="Mirror." postfix=".copy"/>
    </destinationInterceptors>
    <destinationPolicy>
      <policyMap>
        <policyEntries>
          <policyEntry queue="RANKED" prioritizedMessages="true"/>
          <policyEntry queue="TOLD" advisoryForDelivery="true"/>
          <policyEntry topic="TOLD" sendAdvisoryIfNoConsumers="true"/>
          <policyEntry topic="KEEP">
            <subscriptionRecoveryPolicy>
              <fixedCountSubscriptionRecoveryPolicy maximumSize="2"/>
            </subscriptionRecoveryPolicy>
          </policyEntry>
        </policyEntries>
      </policyMap>
    </destinationPolicy>
    <managementContext>
      <managementContext createConnector="false"/>
    </managementContext>
    <plugins>
      <timeStampingBrokerPlugin ttlCeiling="600000"/>
    </plugins>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:${openwire.port:61616}"/>
    </transportConnectors>
  </broker>
</beans>
