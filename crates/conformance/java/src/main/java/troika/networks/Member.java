package troika.networks;

import java.io.IOException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import javax.jms.Connection;
import javax.jms.JMSException;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;
import troika.Scenario;
import troika.rocketmq.BrokerProcess;

/** A broker of a network. Troika and ActiveMQ start with the same activemq.xml. */
final class Member {
  /** The address of the clients' network namespace, in which the scenario runs. */
  static final String HOST = "10.77.0.2";
  static final String PASSWORD = "planted-sesame";
  static final String LOGIN = " userName='bridge' password='" + PASSWORD + "' ";

  final BrokerProcess process;
  final boolean isTroika;
  final int port;
  private final Scenario s;
  private final String store;
  private final Path data;

  /** Members with the same {@code store} are a pair on shared storage. */
  Member(Scenario s, char product, String name, String store, int port, String connectors) throws IOException {
    this.s = s;
    this.port = port;
    this.store = store;
    isTroika = product == 'T';
    data = Path.of(System.getProperty("user.home"), "store-" + store);
    List<String> command = isTroika
        ? List.of(s.arg("troika"), "serve", "--config", "troika.toml", "--data-dir", data.toString())
        : List.of("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", "-cp", s.arg("activemq") + "/*",
            "org.apache.activemq.console.command.ShellCommand", "start", "xbean:file:activemq.xml");
    process = BrokerProcess.of(name, HOST, port, command);
    Files.writeString(process.dir.resolve("activemq.xml"), """
        <beans xmlns='http://www.springframework.org/schema/beans'
            xmlns:xsi='http://www.w3.org/2001/XMLSchema-instance'
            xsi:schemaLocation='http://www.springframework.org/schema/beans
                http://www.springframework.org/schema/beans/spring-beans.xsd
                http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd'>
          <broker xmlns='http://activemq.apache.org/schema/core' brokerName='%s' useJmx='false'>
            <destinationPolicy><policyMap><policyEntries><policyEntry queue='moving' enableAudit='false'>
              <networkBridgeFilterFactory>
                <conditionalNetworkBridgeFilterFactory replayWhenNoConsumers='true' replayDelay='0'/>
              </networkBridgeFilterFactory>
            </policyEntry><policyEntry queue='small.%1$s.>' memoryLimit='100kb'>
              <pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy>
            </policyEntry></policyEntries></policyMap></destinationPolicy>
            <networkConnectors>%s</networkConnectors>
            <persistenceAdapter>
              <kahaDB directory='%s' journalMaxFileLength='1mb' lockKeepAlivePeriod='0'/>
            </persistenceAdapter>
            <plugins><simpleAuthenticationPlugin><users>
              <authenticationUser username='bridge' password='%s' groups='all'/>
            </users></simpleAuthenticationPlugin></plugins>
            <transportConnectors><transportConnector uri='%s' %s/></transportConnectors>
          </broker>
        </beans>
        """.formatted(store, connectors, data, PASSWORD, url(port),
            connectors.contains("multicast:") ? "discoveryUri='multicast://default'" : ""));
  }

  /** A standby creates no data directory. */
  private void writeOwnSettings() throws IOException {
    Files.writeString(process.dir.resolve("troika.toml"), """
        standby = %s
        activemq.file = "activemq.xml"
        bridges.allow = ["10.77.0.0/24"]
        [listeners]
        amqp = 0
        remoting = 0
        nameserver = 0
        grpc = false
        management = 0
        metrics = 0
        activemq_api = 0
        """.formatted(Files.exists(data)));
  }

  static String url(int port) {
    return "tcp://" + HOST + ":" + port;
  }

  /** Returns when it listens. */
  void start() throws Exception {
    writeOwnSettings();
    process.start(s);
  }

  /** Returns at once. It listens as soon as its store is free. */
  void launch() throws IOException {
    writeOwnSettings();
    process.launch();
  }

  boolean listens() {
    try (Socket socket = new Socket(HOST, port)) {
      return socket.isConnected();
    } catch (IOException e) {
      return false;
    }
  }

  /** The name of a queue that holds about 100 messages here, and any number at other brokers. */
  String smallQueue(String name) {
    return "small." + store + "." + name;
  }

  /** Its connection outlasts a pause of the broker. */
  Client client() throws JMSException {
    return new Client(url(port) + "?wireFormat.maxInactivityDuration=0", null);
  }

  /** The output of one of Troika's commands for operators, which must succeed. */
  String ask(String... words) throws Exception {
    List<String> command = new ArrayList<>(List.of(s.arg("troika")));
    command.addAll(List.of(words));
    command.addAll(List.of("--data-dir", data.toString()));
    Process asked = new ProcessBuilder(command).redirectErrorStream(true).start();
    String output = new String(asked.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    s.check(asked.waitFor() == 0 && !output.contains(PASSWORD), command + ": " + output);
    return output;
  }

  /** A connection with one session. */
  static final class Client implements AutoCloseable {
    final Connection connection;
    final Session session;

    Client(String url, String id) throws JMSException {
      ActiveMQConnectionFactory factory = new ActiveMQConnectionFactory("bridge", PASSWORD, url);
      factory.setClientID(id);
      // The broker must drop repeats, not the client.
      factory.setCheckForDuplicates(false);
      connection = factory.createConnection();
      connection.start();
      session = connection.createSession(false, Session.CLIENT_ACKNOWLEDGE);
    }

    /** Closes the connection, whose broker may have died. */
    void abandon() {
      try {
        connection.close();
      } catch (JMSException e) {
        // It is closed anyway.
      }
    }

    @Override
    public void close() throws JMSException {
      connection.close();
    }
  }
}
