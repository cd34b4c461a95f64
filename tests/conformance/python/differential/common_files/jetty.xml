<!-- ActiveMQ's APIs for the role `operator`, whose users are in `jetty-realm.properties`. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
       xsi:schemaLocation="http://www.springframework.org/schema/beans
                           http://www.springframework.org/schema/beans/spring-beans.xsd">
  <bean id="realm" class="org.eclipse.jetty.security.HashLoginService">
    <property name="name" value="twin"/>
    <property name="config" value="${activemq.conf}/jetty-realm.properties"/>
  </bean>
  <bean id="operators" class="org.eclipse.jetty.util.security.Constraint">
    <property name="authenticate" value="true"/>
    <property name="roles" value="operator"/>
  </bean>
  <bean id="api" class="org.eclipse.jetty.webapp.WebAppContext">
    <property name="contextPath" value="/api"/>
    <property name="resourceBase" value="${activemq.home}/webapps/api"/>
  </bean>
  <bean id="guard" class="org.eclipse.jetty.security.ConstraintSecurityHandler">
    <property name="handler" ref="api"/>
    <property name="loginService" ref="realm"/>
    <property name="authenticator">
      <bean class="org.eclipse.jetty.security.authentication.BasicAuthenticator"/>
    </property>
    <property name="constraintMappings">
      <list>
        <bean class="org.eclipse.jetty.security.ConstraintMapping">
          <property name="pathSpec" value="/*"/>
          <property name="constraint" ref="operators"/>
        </bean>
      </list>
    </property>
  </bean>
  <bean id="web" class="org.eclipse.jetty.server.Server" destroy-method="stop">
    <property name="handler" ref="guard"/>
  </bean>
  <bean id="door" class="org.eclipse.jetty.server.ServerConnector">
    <constructor-arg ref="web"/>
    <!-- TLS -->
    <property name="host" value="0.0.0.0"/>
    <property name="port" value="8161"/>
  </bean>
  <bean id="connect" class="org.springframework.beans.factory.config.MethodInvokingFactoryBean">
    <property name="targetObject" ref="web"/>
    <property name="targetMethod" value="addConnector"/>
    <property name="arguments"><list><ref bean="door"/></list></property>
  </bean>
  <bean id="serve" class="org.springframework.beans.factory.config.MethodInvokingFactoryBean" depends-on="connect">
    <property name="targetObject" ref="web"/>
    <property name="targetMethod" value="start"/>
  </bean>
</beans>
