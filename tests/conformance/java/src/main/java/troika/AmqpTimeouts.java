package troika;

import com.rabbitmq.client.ConnectionFactory;

/** The {@link Timeouts} of RabbitMQ's client. */
public final class AmqpTimeouts {
  private AmqpTimeouts() {}

  public static ConnectionFactory patient(ConnectionFactory factory) {
    factory.setConnectionTimeout(Timeouts.ANSWER_MS);
    // Each of two steps gets half of it.
    factory.setHandshakeTimeout(2 * Timeouts.ANSWER_MS);
    factory.setShutdownTimeout(Timeouts.ANSWER_MS);
    return factory;
  }
}
