package troika.amqp10;

import static troika.Timeouts.ANSWER_MS;

import com.rabbitmq.client.amqp.ConnectionBuilder;
import java.time.Duration;
import org.apache.qpid.jms.JmsConnectionFactory;

/** The {@link troika.Timeouts} of the clients of AMQP 1.0. */
final class Amqp10Timeouts {
  static final Duration ANSWER = Duration.ofMillis(ANSWER_MS);

  private Amqp10Timeouts() {}

  static JmsConnectionFactory patientJms(JmsConnectionFactory factory) {
    factory.setConnectTimeout(ANSWER_MS);
    factory.setCloseTimeout(ANSWER_MS);
    // Without these, the client waits for ever.
    factory.setRequestTimeout(ANSWER_MS);
    factory.setSendTimeout(ANSWER_MS);
    return factory;
  }

  static ConnectionBuilder patientRabbitmq(ConnectionBuilder builder) {
    return builder.connectionTimeout(ANSWER).idleTimeout(ANSWER.multipliedBy(2));
  }
}
