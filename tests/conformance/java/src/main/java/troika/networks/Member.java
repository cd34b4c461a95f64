package troika.networks;

import static troika.JmsTimeouts.patient;

import java.io.IOException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import javax.jms.Connection;
import javax.jms.JMSException;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;
import troika.Certificates;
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
  private final String connectors;
  private Path data;
  private String sslContext = "";
  private String listenerAttributes = "";
  private String moreListeners = "";
  private String moreSettings = "";

  /** Members with the same {@code store} are a pair on shared storage. */
  Member(Scenario s, char product, String name, String store, int port, String connectors) throws IOException {
    this.s = s;
    this.port = port;
    this.store = store;
    this.connectors = connectors;
    isTroika = product == 'T';
    data = Path.of(System.getProperty("user.home"), "store-" + store);
    List<String> command = isTroika
        ? List.of(s.arg("troika"), "serve", "--config", "troika.toml")
        : List.of("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", "-cp", s.arg("activemq") + "/*",
            "org.apache.activemq.console.command.ShellCommand", "start", "xbean:file:activemq.xml");
    process = BrokerProcess.of(name, HOST, port, command);
  }

  /** Also listens with TLS, trusts the authority of the certificates, and has that of the server. */
  void encrypt(Certificates certificates, int tlsPort) {
    sslContext = """
        <sslContext><sslContext keyStore='file:%s' keyStorePassword='%3$s' keyStoreType='PKCS12'
            trustStore='file:%s' trustStorePassword='%3$s' trustStoreType='PKCS12'/></sslContext>
        """.formatted(certificates.file("server.p12"), certificates.file("trust.p12"), Certificates.STORE_PASSWORD);
    moreListeners = "<transportConnector name='tls' uri='ssl://" + HOST + ":" + tlsPort + "'/>";
    moreSettings = "bridges.tls.ca = '" + certificates.file("ca.pem") + "'";
  }

  /** Adds attributes to its transport connector. */
  void listenWith(String attributes) {
    listenerAttributes = attributes;
  }

  /** Makes this Troika a node of a cluster, with data of its own. */
  void join(List<Member> nodes) throws IOException {
    data = process.dir.resolve("data");
    Path secret = Files.writeString(process.dir.resolve("secret"), "the secret of this cluster");
    Files.setPosixFilePermissions(secret, PosixFilePermissions.fromString("rw-------"));
    moreSettings = "cluster = { nodes = %s, advertise = '%s', secret_file = 'secret', election_timeout_ms = 1000 }"
        .formatted(nodes.stream().map(it -> "'" + it.nodeName() + "'").toList(), nodeName());
  }

  String nodeName() {
    return HOST + ":" + (port + 10_000);
  }

  private void writeSettings() throws IOException {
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
            %s
            <transportConnectors><transportConnector uri='%s' %s %s/>%s</transportConnectors>
          </broker>
        </beans>
        """.formatted(store, connectors, data, PASSWORD, sslContext, url(port), listenerAttributes,
            connectors.contains("multicast:") ? "discoveryUri='multicast://default'" : "", moreListeners));
    // A standby creates no data directory.
    boolean standsBy = Files.exists(data) && !data.startsWith(process.dir);
    Files.writeString(process.dir.resolve("troika.toml"), """
        data_dir = '%s'
        standby = %s
        %s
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
        %s
        """.formatted(data, standsBy, moreSettings, sslContext.isEmpty() ? "" : "amqps = 0\nmanagement_tls = 0"));
  }

  static String url(int port) {
    return "tcp://" + HOST + ":" + port;
  }

  /** Returns when it listens. */
  void start() throws Exception {
    writeSettings();
    process.start(s);
  }

  /** Returns at once. It listens as soon as its store is free. */
  void launch() throws IOException {
    writeSettings();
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
    return ask(true, words);
  }

  /** The same for a command that may fail. */
  String tryToAsk(String... words) throws Exception {
    return ask(false, words);
  }

  private String ask(boolean mustSucceed, String... words) throws Exception {
    List<String> command = new ArrayList<>(List.of(s.arg("troika")));
    command.addAll(List.of(words));
    command.addAll(List.of("--data-dir", data.toString()));
    Process asked = new ProcessBuilder(command).redirectErrorStream(true).start();
    String output = new String(asked.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    s.check((asked.waitFor() == 0 || !mustSucceed) && !output.contains(PASSWORD), command + ": " + output);
    return output;
  }

  /** A connection with one session. */
  static final class Client implements AutoCloseable {
    final Connection connection;
    final Session session;

    Client(String url, String id) throws JMSException {
      ActiveMQConnectionFactory factory = patient(new ActiveMQConnectionFactory("bridge", PASSWORD, url));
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
