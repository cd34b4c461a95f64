<!-- What virtual_destinations.toml says, for ActiveMQ. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans
    http://www.springframework.org/schema/beans/spring-beans.xsd
    http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="localhost" schedulerSupport="true">
    <destinationInterceptors>
      <virtualDestinationInterceptor>
        <virtualDestinations>
          <virtualTopic name="Orders.>" prefix="VTC.*."/>
          <virtualTopic name="Picky.>" prefix="Aware.*." selectorAware="true"/>
          <compositeQueue name="in">
            <forwardTo>
              <queue physicalName="all"/>
              <filteredDestination selector="color = 'red'" queue="red"/>
              <topic physicalName="seen"/>
            </forwardTo>
          </compositeQueue>
          <compositeTopic name="events.*" forwardOnly="false">
            <forwardTo>
              <queue physicalName="archive"/>
            </forwardTo>
          </compositeTopic>
          <compositeQueue name="rest" sendWhenNotMatched="true">
            <forwardTo>
              <filteredDestination selector="color = 'red'" queue="picked"/>
            </forwardTo>
          </compositeQueue>
        </virtualDestinations>
      </virtualDestinationInterceptor>
      <mirroredQueue prefix="Mirror." postfix=".copy"/>
    </destinationInterceptors>
    <managementContext>
      <managementContext createConnector="false"/>
    </managementContext>
    <plugins>
      <statisticsBrokerPlugin/>
      <timeStampingBrokerPlugin ttlCeiling="600000"/>
      <redeliveryPlugin>
        <redeliveryPolicyMap>
          <redeliveryPolicyMap>
            <redeliveryPolicyEntries>
              <redeliveryPolicy queue="retry.>" maximumRedeliveries="2"
                useExponentialBackOff="true" backOffMultiplier="1.5"/>
            </redeliveryPolicyEntries>
          </redeliveryPolicyMap>
        </redeliveryPolicyMap>
      </redeliveryPlugin>
    </plugins>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:${openwire.port:61616}"/>
    </transportConnectors>
  </broker>
</beans>
