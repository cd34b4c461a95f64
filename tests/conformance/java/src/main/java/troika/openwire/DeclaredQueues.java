package troika.openwire;

import java.util.List;
import javax.jms.*;
import org.apache.activemq.ActiveMQConnection;
import troika.Scenario;

/** JMS clients of queues that an AMQP client declared with options. */
public final class DeclaredQueues {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          singleActive(s);
          dropHead(s);
          rejectPublish(s);
        });
  }

  /** Of two consumers only one is served, until it closes. */
  static void singleActive(Scenario s) throws Exception {
    ActiveMQConnection first = Jms.open(s);
    ActiveMQConnection second = Jms.open(s);
    Session session = first.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Session other = second.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Queue queue = session.createQueue(s.name("single-active"));
    MessageConsumer active = session.createConsumer(queue);
    MessageConsumer waiting = other.createConsumer(queue);
    MessageConsumer pulling =
        other.createConsumer(other.createQueue(s.name("single-active") + "?consumer.prefetchSize=0"));
    MessageProducer producer = session.createProducer(queue);
    Jms.send(session, producer, "a", "b", "c");
    s.equal(List.of("a", "b", "c"), Jms.take(active, 3), "the active consumer");
    active.close();
    Jms.send(session, producer, "d", "e");
    s.equal(List.of("d", "e"), Jms.take(waiting, 2), "the next one");
    s.equal(null, pulling.receiveNoWait(), "the last one");
    first.close();
    second.close();
    s.ok("a single active consumer");
  }

  static void dropHead(Scenario s) throws Exception {
    ActiveMQConnection c = Jms.open(s);
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Queue queue = session.createQueue(s.name("drop-head"));
    Jms.send(session, session.createProducer(queue), "a", "b", "c", "d");
    MessageConsumer consumer = session.createConsumer(queue);
    s.equal(List.of("c", "d"), Jms.take(consumer, 2), "the newest stay");
    Jms.nothing(s, consumer, "no more");
    c.close();
    s.ok("drop-head");
  }

  /** The producer gets an exception; a transaction fails as a whole. */
  static void rejectPublish(Scenario s) throws Exception {
    ActiveMQConnection c = Jms.open(s);
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Queue queue = session.createQueue(s.name("reject-publish"));
    MessageProducer producer = session.createProducer(queue);
    Session transacted = c.createSession(true, Session.SESSION_TRANSACTED);
    Jms.send(transacted, transacted.createProducer(queue), "x", "y", "z");
    try {
      transacted.commit();
      throw new AssertionError("three messages were committed to a queue for two");
    } catch (TransactionRolledBackException e) {
      s.ok(e.toString());
    }
    Jms.send(session, producer, "a", "b");
    try {
      Jms.send(session, producer, "c");
      throw new AssertionError("a full queue accepted a message");
    } catch (ResourceAllocationException e) {
      s.ok(e.toString());
    }
    MessageConsumer consumer = session.createConsumer(queue);
    s.equal(List.of("a", "b"), Jms.take(consumer, 2), "the oldest stay");
    Jms.nothing(s, consumer, "no more");
    c.close();
    s.ok("reject-publish");
  }
}
