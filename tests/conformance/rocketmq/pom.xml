<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache's servers for `cargo xtask differential rocketmq`. Each profile is one version. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>troika</groupId>
  <artifactId>rocketmq-servers</artifactId>
  <version>1</version>

  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-namesrv</artifactId>
      <version>${rocketmq.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-broker</artifactId>
      <version>${rocketmq.version}</version>
    </dependency>
  </dependencies>

  <profiles>
    <profile>
      <id>apache-4.9.7</id>
      <properties>
        <rocketmq.version>4.9.7</rocketmq.version>
      </properties>
    </profile>
    <profile>
      <id>apache-5.3.3</id>
      <properties>
        <rocketmq.version>5.3.3</rocketmq.version>
      </properties>
      <dependencies>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-proxy</artifactId>
          <version>${rocketmq.version}</version>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <id>apache-5.5.0</id>
      <properties>
        <rocketmq.version>5.5.0</rocketmq.version>
      </properties>
      <dependencies>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-proxy</artifactId>
          <version>${rocketmq.version}</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
