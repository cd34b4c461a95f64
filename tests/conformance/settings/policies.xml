<!-- For the scenario openwire.Policies. policies.toml says the same. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans
    http://www.springframework.org/schema/beans/spring-beans.xsd
    http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" schedulePeriodForDestinationPurge="200"
    offlineDurableSubscriberTimeout="2000" offlineDurableSubscriberTaskSchedule="200">
    <destinationPolicy><policyMap><policyEntries>
      <policyEntry queue="RANKED.>" prioritizedMessages="true"/>
      <policyEntry queue="RANKED.plain"/>
      <policyEntry queue="ALONE" allConsumersExclusiveByDefault="true"/>
      <policyEntry topic="KEEP.count">
        <subscriptionRecoveryPolicy><fixedCountSubscriptionRecoveryPolicy maximumSize="2"/></subscriptionRecoveryPolicy>
      </policyEntry>
      <policyEntry topic="KEEP.last" alwaysRetroactive="true">
        <subscriptionRecoveryPolicy><lastImageSubscriptionRecoveryPolicy/></subscriptionRecoveryPolicy>
      </policyEntry>
      <policyEntry topic="KEEP.timed">
        <subscriptionRecoveryPolicy>
          <timedSubscriptionRecoveryPolicy recoverDuration="600000"/>
        </subscriptionRecoveryPolicy>
      </policyEntry>
      <policyEntry topic="KEEP.size">
        <subscriptionRecoveryPolicy>
          <fixedSizedSubscriptionRecoveryPolicy maximumSize="3000"/>
        </subscriptionRecoveryPolicy>
      </policyEntry>
      <policyEntry queue="SHARED" expireMessagesPeriod="200">
        <deadLetterStrategy><sharedDeadLetterStrategy>
          <deadLetterQueue><queue physicalName="DEAD"/></deadLetterQueue>
        </sharedDeadLetterStrategy></deadLetterStrategy>
      </policyEntry>
      <policyEntry queue="OWN.>" expireMessagesPeriod="200">
        <deadLetterStrategy>
          <individualDeadLetterStrategy queuePrefix="DLQ." processExpired="false" processNonPersistent="true"
            expiration="3600000"/>
        </deadLetterStrategy>
      </policyEntry>
      <policyEntry topic="OWN.>">
        <deadLetterStrategy><individualDeadLetterStrategy destinationPerDurableSubscriber="true"/></deadLetterStrategy>
      </policyEntry>
      <policyEntry queue="TOLD" sendAdvisoryIfNoConsumers="true" advisoryForDelivery="true" advisoryForConsumed="true"
        includeBodyForAdvisory="true"/>
      <policyEntry topic="SLOW" advisoryForDiscardingMessages="true" advisoryForSlowConsumers="true">
        <pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit="4"/></pendingMessageLimitStrategy>
      </policyEntry>
      <policyEntry queue="FULL.fail" memoryLimit="50kb" sendFailIfNoSpace="true" advisoryWhenFull="true">
        <pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy>
      </policyEntry>
      <policyEntry queue="FULL.wait" memoryLimit="50kb" advisoryForFastProducers="true">
        <pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy>
      </policyEntry>
      <policyEntry topic="FULL.wait" memoryLimit="50kb" advisoryForFastProducers="true"/>
      <policyEntry queue="IDLE.>" gcInactiveDestinations="true" inactiveTimeoutBeforeGC="1000"/>
      <policyEntry topic="IDLE.>" gcInactiveDestinations="true" inactiveTimeoutBeforeGC="1000"/>
    </policyEntries></policyMap></destinationPolicy>
    <destinations><queue physicalName="START.Queue"/><topic physicalName="START.Topic"/></destinations>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:${openwire.port:61616}"/>
    </transportConnectors>
  </broker>
</beans>
