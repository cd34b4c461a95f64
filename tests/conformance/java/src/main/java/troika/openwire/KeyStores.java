package troika.openwire;

import static troika.JmsTimeouts.patient;

import javax.jms.Connection;
import javax.jms.ConnectionFactory;
import javax.jms.JMSException;
import javax.jms.Queue;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQSslConnectionFactory;
import troika.Scenario;

/** TLS with Java's key stores on both sides, on a broker that has started with {@code activemq/encrypted.xml}. */
public final class KeyStores {
  private static final String PASSWORD = "sesame";

  private KeyStores() {}

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      ActiveMQSslConnectionFactory known = trusting(s);
      known.setKeyStore(s.arg("stores") + "/keytool.p12");
      known.setKeyStorePassword(PASSWORD);
      Connection connection = known.createConnection();
      connection.start();
      Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
      Queue queue = session.createQueue(s.name("encrypted"));
      Jms.send(session, session.createProducer(queue), "secret");
      s.equal("secret", Jms.text(session.createConsumer(queue).receive(Jms.COMES_MS)), "the message");
      connection.close();
      s.ok("a client with a certificate needs no password");

      refused(s, trusting(s), "a client without a certificate");
      refused(s, patient(new ActiveMQConnectionFactory(s.openwireUrl())), "a client without TLS");
    });
  }

  private static ActiveMQSslConnectionFactory trusting(Scenario s) throws Exception {
    ActiveMQSslConnectionFactory factory =
        patient(new ActiveMQSslConnectionFactory("ssl://localhost:" + s.arg("openwires")));
    factory.setTrustStore(s.arg("stores") + "/trust.jks");
    factory.setTrustStorePassword(PASSWORD);
    return factory;
  }

  private static void refused(Scenario s, ConnectionFactory factory, String what) {
    try {
      factory.createConnection().start();
    } catch (JMSException expected) {
      s.ok("refused: " + what);
      return;
    }
    throw new AssertionError("accepted: " + what);
  }
}
