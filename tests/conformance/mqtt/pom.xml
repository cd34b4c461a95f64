<?xml version="1.0" encoding="UTF-8"?>
<!-- The Java clients of MQTT, with the clients that they exchange messages with. Maven only copies the jars. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>troika</groupId>
  <artifactId>conformance-mqtt</artifactId>
  <version>1</version>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.6.1</version>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <profile>
      <id>mqtt</id>
      <dependencies>
        <dependency>
          <groupId>org.eclipse.paho</groupId>
          <artifactId>org.eclipse.paho.client.mqttv3</artifactId>
          <version>1.2.5</version>
        </dependency>
        <dependency>
          <groupId>org.eclipse.paho</groupId>
          <artifactId>org.eclipse.paho.mqttv5.client</artifactId>
          <version>1.2.5</version>
        </dependency>
        <dependency>
          <groupId>com.hivemq</groupId>
          <artifactId>hivemq-mqtt-client</artifactId>
          <version>1.4.2</version>
        </dependency>
        <!-- For its WebSocket. -->
        <dependency>
          <groupId>io.netty</groupId>
          <artifactId>netty-codec-http</artifactId>
          <version>4.1.140.Final</version>
        </dependency>
        <dependency>
          <groupId>org.apache.activemq</groupId>
          <artifactId>activemq-client</artifactId>
          <version>5.18.3</version>
        </dependency>
        <!-- It uses the Netty of HiveMQ's client. -->
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-client</artifactId>
          <version>4.9.7</version>
          <exclusions>
            <exclusion>
              <groupId>io.netty</groupId>
              <artifactId>*</artifactId>
            </exclusion>
          </exclusions>
        </dependency>
        <dependency>
          <groupId>org.slf4j</groupId>
          <artifactId>slf4j-nop</artifactId>
          <version>2.0.9</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
