<!-- The broker of the scenario openwire.Authorization. ActiveMQ itself can start with this file, too. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://www.springframework.org/schema/beans
      http://www.springframework.org/schema/beans/spring-beans.xsd
      http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" dataDirectory="${activemq.data}">
    <plugins>
      <simpleAuthenticationPlugin anonymousAccessAllowed="true" anonymousGroup="guests">
        <users>
          <authenticationUser username="root" password="${root.password:open}" groups="admins"/>
          <authenticationUser username="ann" password="sesame" groups="shop, staff"/>
          <authenticationUser username="bob" password="builder" groups="staff"/>
        </users>
      </simpleAuthenticationPlugin>
      <authorizationPlugin>
        <map>
          <authorizationMap>
            <authorizationEntries>
              <authorizationEntry queue=">" read="admins" write="admins" admin="admins"/>
              <authorizationEntry queue="shop.>" read="shop" write="shop" admin="shop"/>
              <authorizationEntry queue="shop.*.in" write="staff"/>
              <authorizationEntry queue="public" read="*" write="guests"/>
              <authorizationEntry topic="news.*" read="staff" write="shop,admins" admin="admins"/>
              <authorizationEntry topic="ActiveMQ.Advisory.>" read="admins" write="*" admin="*"/>
              <authorizationEntry topic="ActiveMQ.Advisory.TempQueue" read="*"/>
              <authorizationEntry topic="ActiveMQ.Advisory.TempTopic" read="*"/>
            </authorizationEntries>
            <tempDestinationAuthorizationEntry>
              <tempDestinationAuthorizationEntry read="shop" write="staff" admin="shop"/>
            </tempDestinationAuthorizationEntry>
          </authorizationMap>
        </map>
      </authorizationPlugin>
    </plugins>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://127.0.0.1:${openwire.port:61616}"/>
    </transportConnectors>
  </broker>
</beans>
