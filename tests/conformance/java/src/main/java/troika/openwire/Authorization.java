package troika.openwire;

import static troika.JmsTimeouts.patient;

import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.MessageConsumer;
import javax.jms.Session;
import javax.jms.TemporaryQueue;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import troika.Scenario;

/** Users, groups and their rights, on a new broker that has started with {@code activemq/secured.xml}. */
public final class Authorization {
  private interface Attempt {
    void run() throws JMSException;
  }

  /** One user's connection. */
  private record Client(ActiveMQConnection connection, Session session) {
    void send(Destination to, String text) throws JMSException {
      session.createProducer(null).send(to, session.createTextMessage(text));
    }

    MessageConsumer consume(Destination from) throws JMSException {
      return session.createConsumer(from);
    }

    String receive(Destination from) throws JMSException {
      MessageConsumer consumer = consume(from);
      String text = Jms.text(consumer.receive(Jms.COMES_MS));
      consumer.close();
      return text;
    }
  }

  private final Scenario s;
  private final Client root;
  private final Client ann;
  private final Client bob;
  private final Client guest;

  private Authorization(Scenario s) throws JMSException {
    this.s = s;
    root = logIn("root", "open");
    ann = logIn("ann", "sesame");
    bob = logIn("bob", "builder");
    guest = logIn(null, null);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Authorization all = new Authorization(s);
      all.passwords();
      all.queues();
      all.composites();
      all.topics();
      all.temporaries();
    });
  }

  private Client logIn(String name, String password) throws JMSException {
    ActiveMQConnectionFactory factory = patient(new ActiveMQConnectionFactory(s.openwireUrl()));
    factory.setAlwaysSyncSend(true);
    ActiveMQConnection connection = (ActiveMQConnection) factory.createConnection(name, password);
    connection.start();
    return new Client(connection, connection.createSession(false, Session.AUTO_ACKNOWLEDGE));
  }

  private void refused(String text, Attempt attempt) {
    try {
      attempt.run();
    } catch (JMSException e) {
      s.check(e.getMessage().contains(text), "expected <" + text + ">, found " + e);
      return;
    }
    throw new AssertionError("not refused: " + text);
  }

  private static ActiveMQQueue queue(String name) {
    return new ActiveMQQueue(name);
  }

  private static ActiveMQTopic topic(String name) {
    return new ActiveMQTopic(name);
  }

  private void passwords() {
    refused("User name [ann] or password is invalid.", () -> logIn("ann", "wrong"));
    refused("User name [eve] or password is invalid.", () -> logIn("eve", "sesame"));
    refused("User name [admin] or password is invalid.", () -> logIn("admin", "admin"));
    s.ok("anonymous access lets in no wrong password");
  }

  private void queues() throws JMSException {
    ActiveMQQueue in = queue("shop.eu.in");
    refused("User bob is not authorized to create: queue://shop.eu.in", () -> bob.send(in, "early"));
    refused("User bob is not authorized to create: queue://shop.eu.in", () -> bob.session.createProducer(in));
    ann.send(in, "first");
    bob.send(in, "second");
    refused("User bob is not authorized to read from: queue://shop.eu.in", () -> bob.consume(in));
    refused("is not authorized to read from", () -> bob.session.createBrowser(in).getEnumeration());
    // ActiveMQ 5.18.3 skips this check for a destination that exists. Run it there with removal=unchecked.
    if (s.arg("removal", "checked").equals("checked")) {
      refused("User bob is not authorized to remove: queue://shop.eu.in", () -> bob.connection.destroyDestination(in));
      // To ActiveMQ this is an ordinary queue, and not the durable subscription n of the client c.
      ActiveMQQueue subscription = queue("amq.sub.c.n");
      refused("User root is not authorized to read from", () -> root.consume(subscription));
      refused("User root is not authorized to write to", () -> root.send(subscription, "x"));
    }
    refused("User bob is not authorized to write to: queue://shop.eu", () -> bob.send(queue("shop.eu"), "x"));
    s.equal("first", ann.receive(in), "the first message");
    s.equal("second", ann.receive(queue("shop.>")), "the second, by a wildcard");
    refused("User ann is not authorized to read from: queue://>", () -> ann.consume(queue(">")));
    ann.connection.destroyDestination(in);
    s.ok("read, write and admin are separate, and the entries that match add up");

    ActiveMQQueue open = queue("public");
    refused("User bob is not authorized to create: queue://public", () -> bob.consume(open));
    root.session.createProducer(open);
    guest.send(open, "hello");
    refused("User bob is not authorized to write to: queue://public", () -> bob.session.createProducer(open));
    refused("User anonymous is not authorized to read from", () -> guest.consume(queue("shop.a")));
    s.equal("hello", bob.receive(open), "the guest's message");
    s.ok("a client without credentials is in its group, and everybody is in *");
  }

  private void composites() throws JMSException {
    ActiveMQQueue both = queue("shop.a,secret");
    refused("User ann is not authorized to write to", () -> ann.send(both, "x"));
    refused("User ann is not authorized to write to", () -> ann.session.createProducer(both));
    refused("User ann is not authorized to read from", () -> ann.consume(both));
    ann.send(queue("shop.a,shop.b"), "allowed");
    s.equal("allowed", ann.receive(queue("shop.a")), "nothing of the refused message");
    s.ok("a composite needs the right for each part");
  }

  private void topics() throws JMSException {
    ActiveMQTopic news = topic("news.eu");
    refused("User bob is not authorized to create: topic://news.eu", () -> bob.consume(news));
    root.session.createProducer(news);
    MessageConsumer all = bob.consume(topic("news.*"));
    ann.send(news, "today");
    s.equal("today", Jms.text(all.receive(Jms.COMES_MS)), "the news");
    refused("User bob is not authorized to write to: topic://news.eu", () -> bob.send(news, "x"));
    refused("User bob is not authorized to read from: topic://>", () -> bob.consume(topic(">")));
    refused("User root is not authorized to read from: topic://other", () -> root.consume(topic("other")));
    ActiveMQTopic advisory = topic("ActiveMQ.Advisory.Connection");
    refused("User ann is not authorized to read from: topic://ActiveMQ.Advisory.Connection",
        () -> ann.consume(advisory));
    s.check(root.consume(advisory).receive(Jms.COMES_MS) != null, "an advisory");
    s.ok("topics and advisories have rights, and one without an entry is closed");
  }

  private void temporaries() throws JMSException {
    refused("User bob is not authorized to create: temp-queue://", bob.session::createTemporaryQueue);
    bob.connection.setWatchTopicAdvisories(false);
    guest.connection.setWatchTopicAdvisories(false);
    TemporaryQueue replies = ann.session.createTemporaryQueue();
    refused("User anonymous is not authorized to write to: temp-queue://", () -> guest.send(replies, "x"));
    bob.send(replies, "reply");
    s.equal("reply", ann.receive(replies), "the reply");
    s.ok("temporary destinations have an entry of their own");
  }
}
