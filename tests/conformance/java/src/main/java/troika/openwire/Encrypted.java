package troika.openwire;

import static troika.JmsTimeouts.patient;

import javax.jms.*;
import org.apache.activemq.ActiveMQSslConnectionFactory;
import troika.Certificates;
import troika.Scenario;

/** JMS over TLS: with a password, and as the user of a certificate, also by the failover transport. */
public final class Encrypted {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          Certificates certificates = new Certificates(s);
          String url = "ssl://localhost:" + s.arg("openwires");
          String detecting = "ssl://localhost:" + s.arg("auto_tls");
          for (String address : new String[] {url, "failover:(" + url + ")", detecting}) {
            ActiveMQSslConnectionFactory byPassword = patient(new ActiveMQSslConnectionFactory(address));
            byPassword.setKeyAndTrustManagers(null, certificates.trust(), null);
            byPassword.setUserName("bob");
            byPassword.setPassword("sesame");
            exchange(s, byPassword, "password, " + address);

            // Without a user name, the certificate names the user.
            ActiveMQSslConnectionFactory byCertificate = patient(new ActiveMQSslConnectionFactory(address));
            byCertificate.setKeyAndTrustManagers(certificates.keys("ann"), certificates.trust(), null);
            exchange(s, byCertificate, "certificate, " + address);
          }
          ActiveMQSslConnectionFactory nobody = patient(new ActiveMQSslConnectionFactory(url));
          nobody.setKeyAndTrustManagers(null, certificates.trust(), null);
          refused(s, nobody, "without credentials");
          ActiveMQSslConnectionFactory suspicious = patient(new ActiveMQSslConnectionFactory(url));
          refused(s, suspicious, "a server with an unknown certificate");
        });
  }

  static void exchange(Scenario s, ConnectionFactory factory, String what) throws Exception {
    Connection connection = factory.createConnection();
    connection.start();
    Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Queue queue = session.createQueue(s.name("encrypted"));
    String text = "x".repeat(300_000);
    session.createProducer(queue).send(session.createTextMessage(text));
    Message received = session.createConsumer(queue).receive(Jms.COMES_MS);
    s.equal(text, Jms.text(received), "the message");
    connection.close();
    s.ok(what);
  }

  static void refused(Scenario s, ConnectionFactory factory, String what) {
    try {
      Connection connection = factory.createConnection();
      connection.start();
      connection.close();
    } catch (JMSException expected) {
      s.ok("refused: " + what + ": " + expected.getMessage());
      return;
    }
    throw new AssertionError("accepted: " + what);
  }
}
