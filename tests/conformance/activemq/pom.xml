<?xml version="1.0" encoding="UTF-8"?>
<!-- ActiveMQ's broker for `cargo xtask differential networks`. Each profile is one version. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>troika</groupId>
  <artifactId>activemq-servers</artifactId>
  <version>1</version>

  <dependencies>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-console</artifactId>
      <version>${activemq.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-spring</artifactId>
      <version>${activemq.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-kahadb-store</artifactId>
      <version>${activemq.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-jaas</artifactId>
      <version>${activemq.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId>
      <artifactId>spring-context</artifactId>
      <version>${spring.version}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.16</version>
    </dependency>
  </dependencies>

  <profiles>
    <profile>
      <id>activemq-5.18.3</id>
      <properties>
        <activemq.version>5.18.3</activemq.version>
        <spring.version>5.3.30</spring.version>
      </properties>
    </profile>
    <profile>
      <id>activemq-6.3.1</id>
      <properties>
        <activemq.version>6.3.1</activemq.version>
        <spring.version>6.2.8</spring.version>
      </properties>
    </profile>
  </profiles>
</project>
