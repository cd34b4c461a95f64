<!-- The broker of the scenario openwire.KeyStores. ActiveMQ itself can start with this file, too. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    xsi:schemaLocation="http://www.springframework.org/schema/beans
      http://www.springframework.org/schema/beans/spring-beans.xsd
      http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" dataDirectory="${activemq.data}">
    <sslContext>
      <sslContext keyStore="${STORES}/keytool.${FORMAT}" keyStorePassword="sesame"
          trustStore="${STORES}/trust.${FORMAT}" trustStorePassword="sesame"/>
    </sslContext>
    <transportConnectors>
      <transportConnector uri="ssl://127.0.0.1:${OPENWIRES_PORT}?needClientAuth=true"/>
    </transportConnectors>
  </broker>
</beans>
