<!-- The broker of the programs observed.*Details. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://www.springframework.org/schema/beans
      http://www.springframework.org/schema/beans/spring-beans.xsd
      http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" schedulerSupport="true"
      schedulePeriodForDestinationPurge="200">
    <destinationInterceptors>
      <virtualDestinationInterceptor><virtualDestinations>
        <virtualTopic name="V.>" prefix="C.*."/>
        <virtualTopic name="Post.*" prefix="P." postfix=".*.end"/>
        <compositeQueue name="chain.first">
          <forwardTo><queue physicalName="chain.second"/><topic physicalName="V.chained"/></forwardTo>
        </compositeQueue>
        <compositeQueue name="chain.second"><forwardTo><queue physicalName="chain.third"/></forwardTo></compositeQueue>
        <compositeQueue name="twice.in">
          <forwardTo>
            <filteredDestination selector="JMSPriority > 0" queue="twice.out"/>
            <filteredDestination selector="JMSPriority > 1" queue="twice.out"/>
          </forwardTo>
        </compositeQueue>
        <compositeQueue name="both.in" forwardOnly="false">
          <forwardTo><queue physicalName="both.out"/></forwardTo>
        </compositeQueue>
        <compositeQueue name="RETRY.both" forwardOnly="false">
          <forwardTo><queue physicalName="retried.out"/></forwardTo>
        </compositeQueue>
        <compositeTopic name="filter.in">
          <forwardTo>
            <filteredDestination selector="JMSPriority > 6" topic="filter.high"/>
            <filteredDestination selector="JMSPriority &lt; 3" queue="filter.low"/>
          </forwardTo>
        </compositeTopic>
        <compositeQueue name="kept.in"><forwardTo><topic physicalName="KEEP.forwarded"/></forwardTo></compositeQueue>
        <compositeQueue name="full.in"><forwardTo><queue physicalName="FULL.forwarded"/></forwardTo></compositeQueue>
        <compositeQueue name="told.in"><forwardTo><queue physicalName="TOLD.forwarded"/></forwardTo></compositeQueue>
        <compositeQueue name="gone.in"><forwardTo><queue physicalName="gone.out"/></forwardTo></compositeQueue>
      </virtualDestinations></virtualDestinationInterceptor>
    </destinationInterceptors>
    <destinationPolicy><policyMap>
      <defaultEntry><policyEntry expireMessagesPeriod="200"/></defaultEntry>
      <policyEntries>
        <policyEntry queue="RANKED.>,C.ranked.>" prioritizedMessages="true"/>
        <policyEntry topic="RANKED.>" prioritizedMessages="true"/>
        <policyEntry queue="RANKED.*.plain"/>
        <policyEntry queue="ALONE" allConsumersExclusiveByDefault="true"/>
        <policyEntry queue="FULL.>" memoryLimit="50kb" advisoryWhenFull="true" advisoryForFastProducers="true">
          <pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy>
        </policyEntry>
        <policyEntry queue="FULL.fail" memoryLimit="50kb" sendFailIfNoSpace="true" sendFailIfNoSpaceAfterTimeout="0">
          <pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy>
        </policyEntry>
        <policyEntry queue="FULL.stored.>" memoryLimit="50kb"/>
        <policyEntry topic="FULL.>" memoryLimit="50kb"/>
        <policyEntry topic="FULL.free" memoryLimit="50kb" producerFlowControl="false"/>
        <policyEntry topic="RATE">
          <pendingMessageLimitStrategy>
            <prefetchRatePendingMessageLimitStrategy multiplier="1.5"/>
          </pendingMessageLimitStrategy>
        </policyEntry>
        <policyEntry topic="NONE">
          <pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit="0"/></pendingMessageLimitStrategy>
        </policyEntry>
        <policyEntry topic="SLOW.>" advisoryForDiscardingMessages="true" advisoryForSlowConsumers="true">
          <pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit="2"/></pendingMessageLimitStrategy>
        </policyEntry>
        <policyEntry queue="SLOW.>" advisoryForSlowConsumers="true"/>
        <policyEntry topic="KEEP.>">
          <subscriptionRecoveryPolicy>
            <fixedCountSubscriptionRecoveryPolicy maximumSize="2"/>
          </subscriptionRecoveryPolicy>
        </policyEntry>
        <policyEntry topic="KEEP.timed">
          <subscriptionRecoveryPolicy>
            <timedSubscriptionRecoveryPolicy recoverDuration="500"/>
          </subscriptionRecoveryPolicy>
        </policyEntry>
        <policyEntry topic="KEEP.last.*">
          <subscriptionRecoveryPolicy><lastImageSubscriptionRecoveryPolicy/></subscriptionRecoveryPolicy>
        </policyEntry>
        <policyEntry queue="OWN.>,C.own.>" expireMessagesPeriod="200">
          <deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ." queueSuffix=".end"/></deadLetterStrategy>
        </policyEntry>
        <policyEntry topic="OWN.>" expireMessagesPeriod="200">
          <deadLetterStrategy><individualDeadLetterStrategy topicPrefix="DLT."/></deadLetterStrategy>
        </policyEntry>
        <policyEntry queue="ALL" expireMessagesPeriod="200">
          <deadLetterStrategy><sharedDeadLetterStrategy processNonPersistent="true">
            <deadLetterQueue><queue physicalName="DEAD"/></deadLetterQueue>
          </sharedDeadLetterStrategy></deadLetterStrategy>
        </policyEntry>
        <policyEntry queue="DROPPED"><deadLetterStrategy><discarding/></deadLetterStrategy></policyEntry>
        <policyEntry queue="TOLD.>" sendAdvisoryIfNoConsumers="true" advisoryForDelivery="true"
          advisoryForDispatched="true" advisoryForConsumed="true"/>
        <policyEntry topic="TOLD.>" sendAdvisoryIfNoConsumers="true" advisoryForDelivery="true"
          advisoryForDispatched="true" advisoryForConsumed="true" includeBodyForAdvisory="true"/>
        <policyEntry queue="IDLE.>" gcInactiveDestinations="true" inactiveTimoutBeforeGC="1000"/>
      </policyEntries>
    </policyMap></destinationPolicy>
    <managementContext><managementContext createConnector="false"/></managementContext>
    <plugins>
      <statisticsBrokerPlugin/>
      <redeliveryPlugin><redeliveryPolicyMap><redeliveryPolicyMap><redeliveryPolicyEntries>
        <redeliveryPolicy queue="RETRY.>" maximumRedeliveries="1"/>
        <redeliveryPolicy queue="C.retry.>" maximumRedeliveries="1"/>
        <redeliveryPolicy topic="RETRY.>" maximumRedeliveries="1"/>
      </redeliveryPolicyEntries></redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin>
    </plugins>
    <systemUsage>
      <systemUsage sendFailIfNoSpaceAfterTimeout="1500">
        <memoryUsage><memoryUsage limit="64 mb"/></memoryUsage>
        <storeUsage><storeUsage limit="1 gb"/></storeUsage>
        <tempUsage><tempUsage limit="1 gb"/></tempUsage>
      </systemUsage>
    </systemUsage>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:${openwire.port}"/>
    </transportConnectors>
  </broker>
</beans>
