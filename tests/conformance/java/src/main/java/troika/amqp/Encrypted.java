package troika.amqp;

import static troika.AmqpTimeouts.patient;
import static troika.Timeouts.ANSWER_MS;

import com.rabbitmq.client.*;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLHandshakeException;
import troika.Certificates;
import troika.Scenario;

/** The Java client over TLS: with a password, and as the user of its certificate. */
public final class Encrypted {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          Certificates certificates = new Certificates(s);
          SSLContext trusting = SSLContext.getInstance("TLS");
          trusting.init(null, certificates.trust(), null);
          ConnectionFactory byPassword = factory(s, trusting);
          byPassword.setUsername("bob");
          byPassword.setPassword("sesame");
          exchange(s, byPassword, "bob");

          SSLContext known = SSLContext.getInstance("TLS");
          known.init(certificates.keys("ann"), certificates.trust(), null);
          ConnectionFactory byCertificate = factory(s, known);
          byCertificate.setSaslConfig(DefaultSaslConfig.EXTERNAL);
          exchange(s, byCertificate, "CN=ann");

          byPassword.useSslProtocol(SSLContext.getDefault());
          try {
            byPassword.newConnection().close();
            throw new AssertionError("a server with an unknown certificate was accepted");
          } catch (SSLHandshakeException refused) {
            s.ok("an unknown certificate is refused");
          }
        });
  }

  static ConnectionFactory factory(Scenario s, SSLContext context) {
    ConnectionFactory factory = patient(new ConnectionFactory());
    factory.setHost("localhost");
    factory.setPort(Integer.parseInt(s.arg("amqps")));
    factory.useSslProtocol(context);
    factory.enableHostnameVerification();
    return factory;
  }

  /** The broker accepts a message only from the user that it names. */
  static void exchange(Scenario s, ConnectionFactory factory, String user) throws Exception {
    try (Connection connection = factory.newConnection()) {
      Channel channel = connection.createChannel();
      channel.confirmSelect();
      String queue = channel.queueDeclare().getQueue();
      AMQP.BasicProperties from = new AMQP.BasicProperties.Builder().userId(user).build();
      byte[] large = new byte[1_000_000];
      channel.basicPublish("", queue, from, large);
      channel.waitForConfirmsOrDie(ANSWER_MS);
      s.equal(large, channel.basicGet(queue, true).getBody(), "the message");
    }
    s.ok("as " + user);
  }
}
