package troika.observed;

import static troika.JmsTimeouts.patient;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.ResourceAllocationException;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.activemq.transport.RequestTimedOutIOException;
import troika.Scenario;

/**
 * The connection of one step that reports what a broker does, and does not judge it: the outcomes of two brokers
 * are compared. Names of destinations are those of queues, unless they begin with {@code topic://}.
 */
final class Observer {
  /** How long a message may take that one of the brokers sends. */
  private static final long COMES_MS = 15_000;
  /** How long to look for further ones. */
  private static final long ABSENT_MS = 1_000;
  /** A send that takes this long waits for space. */
  private static final int WAITS_MS = 8_000;
  private static final int THREADS = 6;

  interface Step {
    Object outcome(Observer o) throws Exception;
  }

  interface Steps {
    void addTo(Map<String, Step> steps);
  }

  final Scenario s;
  final ActiveMQConnection connection;
  final Session session;
  private final MessageProducer producer;

  Observer(Scenario s, ActiveMQConnectionFactory factory) throws JMSException {
    this.s = s;
    factory.setAlwaysSyncSend(true);
    factory.getRedeliveryPolicy().setMaximumRedeliveries(0);
    connection = (ActiveMQConnection) factory.createConnection();
    connection.start();
    session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    producer = session.createProducer(null);
  }

  /** Runs the steps side by side. Their connections have the user ann, and a client id of their own. */
  static void run(String[] argv, Steps all) {
    Scenario.run(argv, s -> {
      Map<String, Step> steps = new TreeMap<>();
      all.addTo(steps);
      ExecutorService threads = Executors.newFixedThreadPool(THREADS);
      List<Future<?>> running = new ArrayList<>();
      steps.forEach((name, step) -> running.add(threads.submit(() -> {
        ActiveMQConnectionFactory factory = patient(new ActiveMQConnectionFactory("ann", "sesame", s.openwireUrl()));
        factory.setClientID("client" + Integer.toHexString(name.hashCode()));
        Observer o = new Observer(s, factory);
        s.ok(name + " => " + stable(step.outcome(o)));
        o.connection.close();
        return null;
      })));
      for (Future<?> step : running) {
        step.get();
      }
    });
  }

  /** Without what differs between two runs: ids, times and addresses. */
  private static String stable(Object outcome) {
    return String.valueOf(outcome)
        .replaceAll("ID:[\\w.:-]+", "ID")
        .replaceAll("\\d{13}", "TIME")
        .replaceAll("tcp://[\\w.-]+:\\d+", "URL");
  }

  static ActiveMQDestination to(String name) {
    return ActiveMQDestination.createDestination(name, ActiveMQDestination.QUEUE_TYPE);
  }

  MessageConsumer consume(String name) throws JMSException {
    return session.createConsumer(to(name));
  }

  MessageConsumer consume(String name, String selector) throws JMSException {
    return session.createConsumer(to(name), selector);
  }

  MessageConsumer watch(String advisory) throws JMSException {
    return consume("topic://ActiveMQ.Advisory." + advisory);
  }

  MessageConsumer durable(String topic) throws JMSException {
    return session.createDurableSubscriber(new ActiveMQTopic(topic), "sub");
  }

  void send(Destination destination, Message message) throws JMSException {
    producer.send(destination, message);
  }

  void send(String name, String text, int mode, int priority, long ttl) throws JMSException {
    producer.send(to(name), session.createTextMessage(text), mode, priority, ttl);
  }

  void send(String name, String... texts) throws JMSException {
    for (String text : texts) {
      send(name, text, DeliveryMode.PERSISTENT, Message.DEFAULT_PRIORITY, 0);
    }
  }

  /** Each message has its priority as text. */
  void sendRanked(String name, int... priorities) throws JMSException {
    for (int priority : priorities) {
      send(name, Integer.toString(priority), DeliveryMode.PERSISTENT, priority, 0);
    }
  }

  /** Sends up to 20 messages of 10 KB, until one finds no space. */
  String fill(String name, int mode) throws JMSException {
    connection.setSendTimeout(WAITS_MS);
    MessageProducer filling = session.createProducer(to(name));
    filling.setDeliveryMode(mode);
    for (int sent = 0; sent < 20; sent++) {
      try {
        filling.send(session.createTextMessage("x".repeat(10_000)));
      } catch (ResourceAllocationException e) {
        return "fails after " + sent;
      } catch (JMSException e) {
        if (!(e.getCause() instanceof RequestTimedOutIOException)) throw e;
        return "waits after " + sent;
      }
    }
    return "never full";
  }

  /** Receives a message in a transaction, and gives it up. */
  void reject(String name) throws JMSException {
    Session failing = connection.createSession(true, Session.SESSION_TRANSACTED);
    s.check(failing.createConsumer(to(name)).receive(COMES_MS) != null, "a message of " + name);
    failing.rollback();
    failing.close();
  }

  /** Waits for so many messages, and then briefly for more. */
  List<Message> take(MessageConsumer consumer, int expected) throws JMSException {
    List<Message> all = new ArrayList<>();
    for (Message m; (m = consumer.receive(all.size() < expected ? COMES_MS : ABSENT_MS)) != null;) {
      all.add(m);
    }
    return all;
  }

  List<String> texts(MessageConsumer consumer, int expected) throws JMSException {
    List<String> texts = new ArrayList<>();
    for (Message message : take(consumer, expected)) {
      texts.add(((TextMessage) message).getText());
    }
    return texts;
  }

  /** The messages with their headers and properties. */
  List<String> details(MessageConsumer consumer, int expected) throws JMSException {
    List<String> all = new ArrayList<>();
    for (Message message : take(consumer, expected)) {
      all.add(describe((ActiveMQMessage) message));
    }
    return all;
  }

  static String describe(ActiveMQMessage m) throws JMSException {
    List<Object> words = new ArrayList<>();
    if (m instanceof TextMessage text) words.add("'" + text.getText() + "'");
    words.add(m.getDestination());
    if (m.getOriginalDestination() != null) words.add("from " + m.getOriginalDestination());
    if (m.getJMSType() != null) words.add("type " + m.getJMSType());
    if (m.isPersistent()) words.add("persistent");
    if (m.getExpiration() != 0) words.add("expires");
    if (m.getRedeliveryCounter() != 0) words.add("redelivered " + m.getRedeliveryCounter());
    Map<String, Object> properties = new TreeMap<>();
    for (Object name : Collections.list((Enumeration<?>) m.getPropertyNames())) {
      // The client describes its whole redelivery policy in the cause of a dead letter.
      Object value = m.getObjectProperty((String) name);
      properties.put((String) name, String.valueOf(value).replaceAll("(?s) exceeds .*", ""));
    }
    properties.keySet().removeIf(name -> name.startsWith("originBroker"));
    if (!properties.isEmpty()) words.add(properties);
    if (m.getDataStructure() instanceof ActiveMQMessage inner) {
      words.add("about (" + describe(inner) + ")");
    } else if (m.getDataStructure() != null) {
      words.add("about " + m.getDataStructure().getClass().getSimpleName());
    }
    return String.join(" ", words.stream().map(String::valueOf).toList());
  }
}
