package troika.openwire;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import troika.Scenario;

/**
 * Virtual topics, composite destinations, mirrored queues, and the statistics, time-stamping and redelivery plugins.
 * It needs a new broker with the settings of {@code virtual_destinations.toml}; {@code restart=false} leaves out
 * the step that kills it.
 */
public final class VirtualDestinations {
  private final Scenario s;
  private ActiveMQConnection connection;
  private Session session;
  private MessageProducer producer;

  private VirtualDestinations(Scenario s) {
    this.s = s;
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new VirtualDestinations(s).run());
  }

  private void run() throws Exception {
    connect();
    virtualTopics();
    selectorAware();
    composites();
    transaction();
    mirror();
    timeStamps();
    statistics();
    redelivery();
    if (s.arg("restart", "true").equals("true")) restart();
    connection.close();
  }

  private void connect() throws JMSException {
    connection = Jms.open(s);
    connection.setAlwaysSyncSend(true);
    connection.getRedeliveryPolicy().setMaximumRedeliveries(0);
    session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    producer = session.createProducer(null);
  }

  private static Destination queue(String name) {
    return new ActiveMQQueue(name);
  }

  private static Destination topic(String name) {
    return new ActiveMQTopic(name);
  }

  /** The text is also the color. */
  private Message send(Destination to, String text) throws JMSException {
    Message message = session.createTextMessage(text);
    message.setStringProperty("color", text);
    producer.send(to, message);
    return message;
  }

  private Message next(MessageConsumer consumer, String text) throws JMSException {
    Message message = consumer.receive(Jms.COMES_MS);
    s.equal(text, Jms.text(message), "the next message of " + consumer);
    return message;
  }

  private void isCopy(Message copy, Message sent, Destination at) throws JMSException {
    s.equal(sent.getJMSMessageID(), copy.getJMSMessageID(), "the id of a copy");
    s.equal(at, copy.getJMSDestination(), "the destination of a copy");
    s.equal(sent.getJMSDestination(), ((ActiveMQMessage) copy).getOriginalDestination(), "its original one");
  }

  private void virtualTopics() throws JMSException {
    MessageConsumer one = session.createConsumer(queue("VTC.A.Orders.eu"));
    MessageConsumer all = session.createConsumer(queue("VTC.B.Orders.>"));
    MessageConsumer usual = session.createConsumer(queue("Consumer.A.VirtualTopic.x"));
    MessageConsumer plain = session.createConsumer(topic("Orders.eu"));
    send(topic("VirtualTopic.x"), "nowhere");
    send(topic("Orders.us"), "us");
    Message sent = send(topic("Orders.eu"), "eu");
    isCopy(next(one, "eu"), sent, queue("VTC.A.Orders.eu"));
    s.equal(List.of("us", "eu"), Jms.take(all, 2), "a queue with a wildcard");
    next(plain, "eu");
    send(queue("Consumer.A.VirtualTopic.x"), "direct");
    next(usual, "direct");
    one.close();
    s.ok("virtual topics with their own prefix replace the default ones");
  }

  private void selectorAware() throws JMSException {
    MessageConsumer red = session.createConsumer(queue("Aware.A.Picky.x"), "color = 'red'");
    send(topic("Picky.x"), "blue");
    send(topic("Picky.x"), "red");
    next(red, "red");
    red.close();
    send(topic("Picky.x"), "red");
    MessageConsumer any = session.createConsumer(queue("Aware.A.Picky.x"));
    send(topic("Picky.x"), "green");
    next(any, "green");
    s.ok("a selector-aware queue gets only what a connected consumer selects");
  }

  private void composites() throws JMSException {
    MessageConsumer seen = session.createConsumer(topic("seen"));
    MessageConsumer events = session.createConsumer(topic("events.a"));
    Message blue = send(queue("in"), "blue");
    send(queue("in"), "red");
    isCopy(next(seen, "blue"), blue, topic("seen"));
    MessageConsumer all = session.createConsumer(queue("all"));
    isCopy(next(all, "blue"), blue, queue("all"));
    next(all, "red");
    all.close();
    next(session.createConsumer(queue("red")), "red");
    Jms.nothing(s, session.createConsumer(queue("in")), "a queue that only forwards");
    Message event = send(topic("events.a"), "event");
    next(events, "event");
    isCopy(next(session.createConsumer(queue("archive")), "event"), event, queue("archive"));
    send(queue("rest"), "red");
    send(queue("rest"), "blue");
    next(session.createConsumer(queue("picked")), "red");
    next(session.createConsumer(queue("rest")), "blue");
    s.ok("composite queues and topics, with filters");
  }

  private void transaction() throws JMSException {
    Session transacted = connection.createSession(true, Session.SESSION_TRANSACTED);
    MessageProducer sender = transacted.createProducer(queue("in"));
    Jms.send(transacted, sender, "dropped");
    transacted.rollback();
    Jms.send(transacted, sender, "kept");
    MessageConsumer all = session.createConsumer(queue("all"));
    Jms.nothing(s, all, "before the commit");
    transacted.commit();
    next(all, "kept");
    all.close();
    s.ok("a transaction forwards at its commit");
  }

  private void mirror() throws JMSException {
    MessageConsumer tap = session.createConsumer(topic("Mirror.work.*"));
    send(queue("work"), "job");
    s.equal(topic("Mirror.work.copy"), next(tap, "job").getJMSDestination(), "the mirror's name");
    s.equal(queue("work"), next(session.createConsumer(queue("work")), "job").getJMSDestination(), "the queue's");
    s.ok("a mirrored queue");
  }

  private void timeStamps() throws JMSException {
    MessageConsumer consumer = session.createConsumer(queue("stamped"));
    for (long[] ttl : new long[][] {{3_600_000, 600_000}, {300_000, 300_000}}) {
      producer.send(queue("stamped"), session.createTextMessage("x"), DeliveryMode.PERSISTENT, 4, ttl[0]);
      Message message = next(consumer, "x");
      s.equal(ttl[1], message.getJMSExpiration() - message.getJMSTimestamp(), "the time to live");
    }
    send(queue("stamped"), "forever");
    s.equal(0L, next(consumer, "forever").getJMSExpiration(), "no time to live");
    s.ok("the time to live has a ceiling");
  }

  private MessageConsumer ask(String subject) throws JMSException {
    Destination replies = session.createTemporaryQueue();
    Message request = session.createMessage();
    request.setJMSReplyTo(replies);
    request.setJMSCorrelationID("question");
    request.setBooleanProperty("ActiveMQ.Statistics.Destination.List.End.With.Null", true);
    producer.send(queue("ActiveMQ.Statistics." + subject), request);
    return session.createConsumer(replies);
  }

  private void statistics() throws JMSException {
    send(queue("counted.a"), "1");
    send(queue("counted.a"), "2");
    send(queue("counted.b"), "3");
    MessageConsumer replies = ask("Destination.counted.*");
    Map<String, Long> sizes = new TreeMap<>();
    for (int i = 0; i < 2; i++) {
      MapMessage reply = (MapMessage) replies.receive(Jms.COMES_MS);
      s.equal("question", reply.getJMSCorrelationID(), "the correlation id");
      s.equal("Advisory", reply.getJMSType(), "the type");
      s.equal(reply.getObject("size"), reply.getObject("enqueueCount"), "the stored messages");
      s.equal(0L, reply.getObject("consumerCount"), "the consumers");
      sizes.put(reply.getString("destinationName"), reply.getLong("size"));
    }
    s.equal(Map.of("queue://counted.a", 2L, "queue://counted.b", 1L), sizes, "the sizes");
    s.check(!((MapMessage) replies.receive(Jms.COMES_MS)).getMapNames().hasMoreElements(), "the list ends");
    MapMessage broker = (MapMessage) ask("Broker").receive(Jms.COMES_MS);
    s.equal("localhost", broker.getString("brokerName"), "the broker's name");
    s.check(broker.getLong("size") >= 3 && broker.getString("openwire").startsWith("tcp://"), "its " + broker);
    session.createConsumer(queue("watched?consumer.prefetchSize=7"), "x = 1");
    replies = ask("Subscription");
    MapMessage subscription;
    do {
      subscription = (MapMessage) replies.receive(Jms.COMES_MS);
    } while (!"watched".equals(subscription.getString("destinationName")));
    s.equal("x = 1", subscription.getString("selector"), "the selector");
    s.equal(7, subscription.getObject("prefetchSize"), "the prefetch");
    s.equal(connection.getClientID(), subscription.getString("clientId"), "the client");
    s.ok("statistics of destinations, the broker and subscriptions");
  }

  private void redelivery() throws JMSException {
    Session transacted = connection.createSession(true, Session.SESSION_TRANSACTED);
    MessageConsumer consumer = transacted.createConsumer(queue("retry.a"));
    send(queue("retry.a"), "bad");
    next(consumer, "bad");
    int count = 1;
    for (long delay : new long[] {1000, 1500}) {
      long before = System.nanoTime();
      transacted.rollback();
      Message again = next(consumer, "bad");
      s.check((System.nanoTime() - before) / 1_000_000 > delay / 2, "it returns after its delay");
      s.equal(delay, again.getObjectProperty("redeliveryDelay"), "the delay");
      s.equal(++count, again.getIntProperty("JMSXDeliveryCount"), "the deliveries");
    }
    transacted.rollback();
    MessageConsumer dead = session.createConsumer(queue("ActiveMQ.DLQ"));
    s.equal(queue("retry.a"), ((ActiveMQMessage) next(dead, "bad")).getOriginalDestination(), "its origin");
    MessageConsumer other = transacted.createConsumer(queue("once"));
    send(queue("once"), "worse");
    next(other, "worse");
    transacted.rollback();
    next(dead, "worse");
    s.ok("the broker redelivers with growing delays, and then gives up");
  }

  private void restart() throws Exception {
    send(queue("in"), "before");
    connection.close();
    s.killServer();
    connect();
    send(queue("in"), "after");
    send(topic("Orders.eu"), "later");
    s.equal(List.of("before", "after"), Jms.take(session.createConsumer(queue("all")), 2), "forwarded messages");
    next(session.createConsumer(queue("VTC.A.Orders.eu")), "later");
    s.ok("the rules hold after a restart");
  }
}
