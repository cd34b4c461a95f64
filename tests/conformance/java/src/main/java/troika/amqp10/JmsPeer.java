package troika.amqp10;

import static troika.JmsTimeouts.patient;
import static troika.Timeouts.ANSWER_MS;
import static troika.amqp10.Amqp10Timeouts.patientJms;

import java.util.ArrayList;
import java.util.List;
import javax.jms.Connection;
import javax.jms.ConnectionFactory;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.TextMessage;
import javax.jms.Topic;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import troika.Scenario;

/** A started JMS connection with one session. Each send waits for the broker's answer. */
final class JmsPeer implements AutoCloseable {
  final Scenario s;
  final Connection connection;
  final Session session;
  final MessageProducer producer;

  JmsPeer(Scenario s, ConnectionFactory factory) throws JMSException {
    this.s = s;
    connection = factory.createConnection();
    connection.start();
    session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    producer = session.createProducer(null);
  }

  /** Of Qpid JMS, at the port that an argument names. */
  static JmsPeer qpid(Scenario s, String scheme, String port, String options) throws JMSException {
    String url = scheme + "://" + s.host() + ":" + s.arg(port) + "?jms.forceSyncSend=true" + options;
    return new JmsPeer(s, patientJms(new JmsConnectionFactory(url)));
  }

  static JmsPeer qpid(Scenario s, String options) throws JMSException {
    return qpid(s, "amqp", "amqp", options);
  }

  static JmsPeer named(Scenario s, String clientId) throws JMSException {
    return qpid(s, "&jms.clientID=" + s.name(clientId));
  }

  static JmsPeer openwire(Scenario s, String clientId) throws JMSException {
    ActiveMQConnectionFactory factory = patient(new ActiveMQConnectionFactory(s.openwireUrl()));
    factory.setClientID(s.name(clientId));
    return new JmsPeer(s, factory);
  }

  Queue queue(String base) throws JMSException {
    return session.createQueue(s.name(base));
  }

  Topic topic(String base) throws JMSException {
    return session.createTopic(s.name(base));
  }

  /** Each text is also the property {@code text}. */
  void send(Destination destination, String... texts) throws JMSException {
    for (String text : texts) producer.send(destination, message(text));
  }

  TextMessage message(String text) throws JMSException {
    TextMessage message = session.createTextMessage(text);
    message.setStringProperty("text", text);
    return message;
  }

  /** Takes messages with a consumer of its own. */
  List<String> take(Destination destination, int count) throws JMSException {
    try (MessageConsumer consumer = session.createConsumer(destination)) {
      return take(consumer, count);
    }
  }

  static List<String> take(MessageConsumer consumer, int count) throws JMSException {
    List<String> texts = new ArrayList<>();
    while (texts.size() < count) texts.add(text(next(consumer)));
    return texts;
  }

  static Message next(MessageConsumer consumer) throws JMSException {
    Message message = consumer.receive(ANSWER_MS);
    if (message == null) throw new AssertionError("no message has arrived");
    return message;
  }

  static String text(Message message) throws JMSException {
    return message == null ? null : ((TextMessage) message).getText();
  }

  @Override
  public void close() throws JMSException {
    connection.close();
  }
}
