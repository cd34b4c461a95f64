package troika.otel;

import static troika.AmqpTimeouts.patient;
import static troika.JmsTimeouts.patient;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import java.io.IOException;
import java.io.UncheckedIOException;
import javax.jms.Connection;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;
import troika.Scenario;

/**
 * Publishes a message to the queue `done` for each one that it gets over JMS, until its input ends. It knows nothing of
 * traces: `otel_traces.py` starts it with OpenTelemetry's agent.
 */
public final class Forwarder {
  private Forwarder() {}

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      ConnectionFactory rabbitmq = patient(new ConnectionFactory());
      rabbitmq.setHost(s.host());
      rabbitmq.setPort(s.amqpPort());
      Channel channel = rabbitmq.newConnection().createChannel();
      Connection jms = patient(new ActiveMQConnectionFactory(s.openwireUrl())).createConnection();
      Session session = jms.createSession(false, Session.AUTO_ACKNOWLEDGE);
      session.createConsumer(session.createQueue("orders")).setMessageListener(message -> {
        try {
          channel.basicPublish("", "done", null, new byte[1]);
        } catch (IOException error) {
          throw new UncheckedIOException(error);
        }
      });
      jms.start();
      System.in.read();
    });
  }
}
