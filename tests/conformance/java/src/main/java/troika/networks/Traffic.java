package troika.networks;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.stream.IntStream;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.command.ActiveMQQueue;
import troika.Scenario;
import troika.networks.Member.Client;

/** Sends messages through a network, and counts what arrives. */
final class Traffic {
  private final Scenario s;
  private int lastName;

  Traffic(Scenario s) {
    this.s = s;
  }

  /** A name that no destination has yet. */
  String name() {
    return "d" + ++lastName;
  }

  static void send(Client client, Destination destination, String... texts) throws JMSException {
    MessageProducer producer = client.session.createProducer(destination);
    for (String text : texts) {
      producer.send(client.session.createTextMessage(text));
    }
    producer.close();
  }

  /** Stores the numbers below {@code count}. */
  static void fill(Member at, Destination queue, int count) throws JMSException {
    try (Client sender = at.client()) {
      Session session = sender.connection.createSession(true, Session.SESSION_TRANSACTED);
      MessageProducer producer = session.createProducer(queue);
      for (int i = 0; i < count; i++) {
        producer.send(session.createTextMessage(String.valueOf(i)));
      }
      session.commit();
    }
  }

  /** The next message, which is not acknowledged. */
  Message next(MessageConsumer consumer, String what) throws Exception {
    Message[] got = {null};
    s.await(what, () -> (got[0] = consumer.receive(1_000)) != null);
    return got[0];
  }

  String take(MessageConsumer consumer) throws Exception {
    Message got = next(consumer, "a message for " + consumer);
    got.acknowledge();
    return ((TextMessage) got).getText();
  }

  /** Returns when {@code from} knows all earlier consumers of {@code to}. */
  void awaitBridge(Member from, Member to) throws Exception {
    try (Client sender = from.client(); Client receiver = to.client()) {
      Destination queue = new ActiveMQQueue(name());
      MessageConsumer consumer = receiver.session.createConsumer(queue);
      send(sender, queue, "probe");
      next(consumer, "the bridge from " + from.process.name + " to " + to.process.name).acknowledge();
    }
  }

  /** Adds to {@code received} until that has {@code count} different numbers. */
  void receive(MessageConsumer consumer, List<Integer> received, int count) throws Exception {
    s.await(count + " different messages for " + consumer, () -> {
      for (Message got = consumer.receive(50); got != null; got = consumer.receive(50)) {
        received.add(Integer.valueOf(((TextMessage) got).getText()));
        got.acknowledge();
      }
      return received.size() - repeats(received) == count;
    }, received::size);
  }

  static int repeats(List<Integer> received) {
    return received.size() - Set.copyOf(received).size();
  }

  /** Takes all that {@link #fill} has stored, and returns the number of repeats. Troika must have dropped them. */
  int drain(Member from, Member to, Destination queue, int count) throws Exception {
    List<Integer> received = takeAll(from, to, queue, count);
    s.check(!to.isTroika || repeats(received) == 0, "Troika has stored " + repeats(received) + " repeats");
    if (from.isTroika && to.isTroika) {
      s.equal(IntStream.range(0, count).boxed().toList(), received, "the order");
    }
    return repeats(received);
  }

  /** All that {@link #fill} has stored, with any repeats. */
  List<Integer> takeAll(Member from, Member to, Destination queue, int count) throws Exception {
    List<Integer> received = new ArrayList<>();
    try (Client receiver = to.client()) {
      MessageConsumer consumer = receiver.session.createConsumer(queue);
      receive(consumer, received, count);
      awaitBridge(from, to);
      receive(consumer, received, count);
    }
    return received;
  }

  /** Fills a queue of {@code to} beyond its memory limit, and runs {@code meanwhile}. The bridge must be duplex. */
  void block(Member from, Member to, Scenario.Body meanwhile) throws Exception {
    int count = 300;
    Destination queue = new ActiveMQQueue(to.smallQueue(name()));
    fill(from, queue, count);
    try (Client receiver = to.client()) {
      MessageConsumer consumer = receiver.session.createConsumer(queue);
      next(consumer, "the bridge has begun");
      // Neither the other queues nor the other direction may wait.
      awaitBridge(from, to);
      awaitBridge(to, from);
      meanwhile.run(s);
      int stored = 1;
      while (consumer.receive(100) != null) {
        stored++;
      }
      s.check(stored < count, "the queue is full");
    }
    drain(from, to, queue, count);
  }
}
