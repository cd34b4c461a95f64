package troika.ends;

import static troika.AmqpTimeouts.patient;
import static troika.rocketmq.BrokerProcess.HOST;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import troika.Scenario;
import troika.rocketmq.BrokerProcess;

/**
 * The brokers of the scenario, and their clients.
 *
 * <p>The originals need {@code apache=JARS} with {@code acl=1} or {@code acl=2}, and {@code activemq=HOME} or
 * {@code activemq_classes=CLASSPATH}. That last broker has no users, no limits and no TLS.
 */
final class Servers {
  static final String USER = "shoveller";
  static final String PASSWORD = "planted-Zq7x";
  private static final int NEAR = 7100;
  private static final int FAR = 7200;
  private static final int OPENWIRE = 1;
  private static final int NAME_SERVER = 2;
  private static final int OPENWIRE_TLS = 3;
  private static final int REMOTING = 11;
  private static final int SECOND_REMOTING = 31;

  final BrokerProcess near;
  /** Each stores messages. */
  final List<BrokerProcess> far = new ArrayList<>();
  final String farOpenwire;
  final boolean hasOriginals;
  final boolean hasPlainActivemq;
  JmsClient nearJms;
  JmsClient farJms;
  RocketClient nearRocket;
  RocketClient farRocket;
  /** A second master, which is never killed alone. */
  RocketClient secondRocket;
  private final Scenario s;
  private final List<BrokerProcess> all = new ArrayList<>();
  /** The far side's certificate and key. */
  private final Path keys = Files.createDirectories(Path.of(System.getProperty("user.home"), "keys")).toAbsolutePath();

  Servers(Scenario s) throws Exception {
    this.s = s;
    hasPlainActivemq = !s.arg("activemq_classes", "").isEmpty();
    hasOriginals = !s.arg("apache", "").isEmpty();
    openssl("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=far -keyout key.pem -out far.pem"
        + " -addext subjectAltName=IP:" + HOST);
    near = troika("near", NEAR, "[bridges.tls]\nca = '%s/far.pem'".formatted(keys));
    all.add(near);
    if (hasOriginals) {
      all.add(apache("names", FAR + NAME_SERVER, "namesrv.NamesrvStartup", ""));
      all.add(rocketmq("broker-b", FAR + SECOND_REMOTING));
      far.add(hasPlainActivemq ? plainActivemq() : activemq());
      far.add(rocketmq("broker-a", FAR + REMOTING));
    } else {
      far.add(troika("far", FAR, """
          openwires = %d
          amqps = 0
          management_tls = 0
          [tls]
          certificate = '%s/far.pem'
          key = '%2$s/key.pem'
          [broker]
          groups = ["broker-a", "broker-b"]
          """.formatted(FAR + OPENWIRE_TLS, keys)));
    }
    all.addAll(far);
    farOpenwire = far.get(0).address();
  }

  private void openssl(String words) throws Exception {
    ProcessBuilder builder = new ProcessBuilder(("openssl " + words).split(" ")).directory(keys.toFile());
    s.equal(0, builder.inheritIO().start().waitFor(), "openssl's exit code");
  }

  /** {@code more} continues the table of listeners. */
  private BrokerProcess troika(String name, int base, String more) throws IOException {
    BrokerProcess made = BrokerProcess.of(name, HOST, base + OPENWIRE,
        List.of(s.arg("troika"), "serve", "--config", "troika.toml", "--data-dir", "data"));
    Files.writeString(made.dir.resolve("troika.toml"), """
        [[users]]
        name = "%s"
        password = "%s"
        secret_key = "%2$s"
        tags = ["administrator"]
        [[activemq.policies]]
        queue = "small"
        memory_limit = 100000
        vm_queue_cursor = true
        [listeners]
        bind = "%s"
        amqp = %d
        openwire = %d
        nameserver = %d
        remoting = %d
        management = 0
        metrics = 0
        activemq_api = 0
        """.formatted(USER, PASSWORD, HOST, base, base + OPENWIRE, base + NAME_SERVER, base + REMOTING) + more);
    return made;
  }

  private BrokerProcess activemq() throws Exception {
    String home = s.arg("activemq");
    BrokerProcess made = BrokerProcess.of("activemq", HOST, FAR + OPENWIRE, List.of("java",
        "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Dactivemq.home=" + home, "-Dactivemq.base=.",
        "-Dactivemq.conf=.", "-Dactivemq.data=data", "-jar", home + "/bin/activemq.jar", "start",
        "xbean:file:activemq.xml"));
    openssl("pkcs12 -export -in far.pem -inkey key.pem -out far.p12 -passout pass:store");
    made.addJvmOptions("-Djavax.net.ssl.keyStore=" + keys + "/far.p12", "-Djavax.net.ssl.keyStorePassword=store");
    Files.writeString(made.dir.resolve("activemq.xml"), """
        <beans xmlns="http://www.springframework.org/schema/beans"
            xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
            xsi:schemaLocation="http://www.springframework.org/schema/beans
              http://www.springframework.org/schema/beans/spring-beans.xsd
              http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
          <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" dataDirectory="data">
            <destinationPolicy><policyMap><policyEntries>
              <policyEntry queue="small" memoryLimit="100000">
                <pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy>
              </policyEntry>
            </policyEntries></policyMap></destinationPolicy>
            <plugins><simpleAuthenticationPlugin><users>
              <authenticationUser username="%s" password="%s" groups="all"/>
            </users></simpleAuthenticationPlugin></plugins>
            <transportConnectors>
              <transportConnector uri="tcp://%s"/>
              <transportConnector uri="ssl://%s:%d"/>
            </transportConnectors>
          </broker>
        </beans>
        """.formatted(USER, PASSWORD, made.address(), HOST, FAR + OPENWIRE_TLS));
    return made;
  }

  private BrokerProcess plainActivemq() throws IOException {
    return BrokerProcess.of("activemq", "127.0.0.1", s.openwirePort(), List.of("java", "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC", "-Xmx512m", "-cp", s.arg("activemq_classes"), "troika.bench.Broker", "data",
        s.arg("openwire"), "shipped"));
  }

  private BrokerProcess apache(String name, int port, String main, String settings) throws IOException {
    BrokerProcess made = BrokerProcess.apache(s, name, port, main, settings);
    made.addJvmOptions("-Dtls.test.mode.enable=false", "-Dtls.server.certPath=" + keys + "/far.pem",
        "-Dtls.server.keyPath=" + keys + "/key.pem");
    return made;
  }

  private BrokerProcess rocketmq(String name, int port) throws IOException {
    String access = s.arg("acl").equals("1") ? "aclEnable=true" : """
        authenticationEnabled=true
        authenticationMetadataProvider=%s.LocalAuthenticationMetadataProvider
        initAuthenticationUser={"username":"%s","password":"%s"}
        """.formatted("org.apache.rocketmq.auth.authentication.provider", USER, PASSWORD);
    BrokerProcess made = apache(name, port, "broker.BrokerStartup", """
        brokerName=%s
        brokerIP1=%s
        namesrvAddr=%s
        flushDiskType=SYNC_FLUSH
        mappedFileSizeCommitLog=33554432
        maxHashSlotNum=10000
        maxIndexNum=100000
        diskMaxUsedSpaceRatio=95
        diskSpaceWarningLevelRatio=99
        %s
        """.formatted(name, HOST, farNameServer(), access));
    Files.writeString(made.dir.resolve("conf/plain_acl.yml"),
        "accounts:\n- {accessKey: %s, secretKey: %s, admin: true}\n".formatted(USER, PASSWORD));
    return made;
  }

  void start() throws Exception {
    for (BrokerProcess server : all) {
      server.start(s);
      s.ok(server.name + " listens");
    }
    nearJms = new JmsClient(s, near.address());
    farJms = new JmsClient(s, farOpenwire);
    nearRocket = new RocketClient(s, "near", HOST + ":" + (NEAR + NAME_SERVER), HOST + ":" + (NEAR + REMOTING));
    farRocket = new RocketClient(s, "far", farNameServer(), farBroker());
    secondRocket = new RocketClient(farRocket, "broker-b", HOST + ":" + (FAR + SECOND_REMOTING));
  }

  List<BrokerProcess> all() {
    return all;
  }

  String farNameServer() {
    return HOST + ":" + (FAR + NAME_SERVER);
  }

  String farBroker() {
    return HOST + ":" + (FAR + REMOTING);
  }

  String openwireUri() {
    return "tcp://" + USER + ":" + PASSWORD + "@" + farOpenwire;
  }

  String openwireTlsUri() {
    return "ssl://" + USER + ":" + PASSWORD + "@" + HOST + ":" + (FAR + OPENWIRE_TLS);
  }

  String rocketmqUri() {
    return "rocketmq://" + USER + ":" + PASSWORD + "@" + farNameServer();
  }

  interface AmqpWork {
    void run(Channel channel) throws Exception;
  }

  /** At the near broker. What it publishes is confirmed when it returns. */
  void amqp(AmqpWork work) throws Exception {
    ConnectionFactory factory = patient(new ConnectionFactory());
    factory.setUri("amqp://" + USER + ":" + PASSWORD + "@" + HOST + ":" + NEAR);
    try (Connection connection = factory.newConnection()) {
      Channel channel = connection.createChannel();
      channel.confirmSelect();
      work.run(channel);
      channel.waitForConfirmsOrDie();
    }
  }
}
