package troika.amqp10;

import static troika.JmsTimeouts.patient;
import static troika.amqp10.Amqp10Timeouts.patientJms;

import java.util.Map;
import java.util.function.Function;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.ConnectionFactory;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import troika.Scenario;
import troika.SoakFlow;

/** The soak's JMS clients: ActiveMQ's for OpenWire, and Qpid for AMQP 1.0. */
public record JmsSoak(Function<String, ConnectionFactory> factory, Shape shape) {
  private enum Shape { QUEUE, SCHEDULED, TOPIC }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> SoakFlow.obey(s, Map.of(
        "openwire", new JmsSoak(JmsSoak::openwire, Shape.QUEUE).kind(),
        "openwire-scheduled", new JmsSoak(JmsSoak::openwire, Shape.SCHEDULED).kind(),
        "openwire-topic", new JmsSoak(JmsSoak::openwire, Shape.TOPIC).kind(),
        "amqp10", new JmsSoak(JmsSoak::qpid, Shape.QUEUE).kind())));
  }

  private static ConnectionFactory openwire(String host) {
    return patient(new ActiveMQConnectionFactory("tcp://" + host + ":61616"));
  }

  private static ConnectionFactory qpid(String host) {
    // Otherwise each poll of an empty queue is a request.
    return patientJms(new JmsConnectionFactory("amqp://" + host + ":5672?jms.receiveLocalOnly=true"));
  }

  private SoakFlow.Kind kind() {
    return new SoakFlow.Kind(this::publish, this::consume);
  }

  private void publish(SoakFlow flow, String host) throws Exception {
    try (Connection connection = factory.apply(host).createConnection("ann", "sesame")) {
      Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
      MessageProducer producer = session.createProducer(
          shape == Shape.TOPIC ? session.createTopic(flow.name) : session.createQueue(flow.name));
      flow.publish(body -> {
        BytesMessage message = session.createBytesMessage();
        message.writeBytes(body);
        if (shape == Shape.SCHEDULED) message.setLongProperty("AMQ_SCHEDULED_DELAY", flow.lifetimeMs);
        producer.send(message);
      });
    }
  }

  private void consume(SoakFlow flow, String host) throws Exception {
    try (Connection connection = factory.apply(host).createConnection("ann", "sesame")) {
      if (shape == Shape.TOPIC) connection.setClientID(flow.name);
      Session session = connection.createSession(false, Session.CLIENT_ACKNOWLEDGE);
      MessageConsumer consumer = shape == Shape.TOPIC
          ? session.createDurableSubscriber(session.createTopic(flow.name), flow.name)
          : session.createConsumer(session.createQueue(flow.name));
      connection.start();
      flow.subscribed();
      while (flow.isPresent()) {
        BytesMessage message = (BytesMessage) consumer.receive(SoakFlow.POLL_MS);
        if (message == null) continue;
        byte[] body = new byte[(int) message.getBodyLength()];
        message.readBytes(body);
        flow.receive(body);
        message.acknowledge();
      }
    }
  }
}
