package troika.openwire;

import java.util.ArrayList;
import java.util.List;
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
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTextMessage;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.activemq.command.DestinationInfo;
import troika.Scenario;

/**
 * Destination policies and their advisories. It needs a new broker with {@code settings/policies.toml}, or an
 * ActiveMQ with {@code settings/policies.xml}.
 */
public final class Policies {
  private static final String LARGE = "x".repeat(10_000);

  private final Scenario s;
  private final Session session;
  private final MessageProducer producer;

  private Policies(Scenario s) throws JMSException {
    this.s = s;
    session = Jms.open(s).createSession(false, Session.AUTO_ACKNOWLEDGE);
    producer = session.createProducer(null);
  }

  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          Policies p = new Policies(s);
          p.startUp();
          p.priorities();
          p.exclusive();
          p.recovery();
          p.deadLetters();
          p.expired();
          p.optionalAdvisories();
          p.pendingLimit();
          p.waitsWhenFull(new ActiveMQQueue("FULL.wait"));
          p.waitsWhenFull(new ActiveMQTopic("FULL.wait"));
          p.idle();
          // ActiveMQ 5.18.3 lets this send wait for ever. observed.PolicyDetails compares it, with a timeout.
          if (s.arg("failing", "yes").equals("yes")) p.failsWhenFull();
        });
  }

  private ActiveMQConnection open(String clientId) throws JMSException {
    return Jms.open(s, s.openwireUrl() + (s.openwireUrl().contains("?") ? "&" : "?") + "jms.clientID=" + clientId);
  }

  private Message send(Destination to, String text, int mode, int priority, long ttl) throws JMSException {
    Message message = session.createTextMessage(text);
    producer.send(to, message, mode, priority, ttl);
    return message;
  }

  private void send(Destination to, String... texts) throws JMSException {
    for (String text : texts) {
      send(to, text, DeliveryMode.PERSISTENT, 4, 0);
    }
  }

  private MessageConsumer watch(String advisory) throws JMSException {
    return session.createConsumer(new ActiveMQTopic("ActiveMQ.Advisory." + advisory));
  }

  private ActiveMQMessage next(MessageConsumer consumer, String what) throws JMSException {
    Message message = consumer.receive(Jms.COMES_MS);
    s.check(message != null, what + " arrives");
    return (ActiveMQMessage) message;
  }

  /** Checks that the next advisory shows this message, and returns the text that it has there. */
  private String shown(MessageConsumer watcher, Message sent, String what) throws JMSException {
    ActiveMQTextMessage shown = (ActiveMQTextMessage) next(watcher, what).getDataStructure();
    s.equal(sent.getJMSMessageID(), shown.getJMSMessageID(), what + ": the message");
    return shown.getText();
  }

  private void awaitDestination(MessageConsumer watcher, String name, boolean isAdded) throws JMSException {
    while (true) {
      DestinationInfo info = (DestinationInfo) next(watcher, "the advisory of " + name).getDataStructure();
      if (info.getDestination().getPhysicalName().equals(name) && info.isAddOperation() == isAdded) {
        return;
      }
    }
  }

  private void startUp() throws JMSException {
    for (String kind : List.of("Queue", "Topic")) {
      MessageConsumer watcher = watch(kind);
      awaitDestination(watcher, "START." + kind, true);
      watcher.close();
    }
    s.ok("start-up destinations");
  }

  private void priorities() throws JMSException {
    for (String name : List.of("RANKED.a", "RANKED.plain")) {
      Destination queue = new ActiveMQQueue(name);
      send(queue, "low", DeliveryMode.PERSISTENT, 1, 0);
      send(queue, "middle", DeliveryMode.PERSISTENT, 4, 0);
      send(queue, "high", DeliveryMode.PERSISTENT, 9, 0);
      List<String> order = name.endsWith("a") ? List.of("high", "middle", "low") : List.of("low", "middle", "high");
      s.equal(order, Jms.take(session.createConsumer(queue), 3), name);
    }
    s.ok("priorities, by the closest policy");
  }

  private void exclusive() throws JMSException {
    Destination queue = new ActiveMQQueue("ALONE");
    MessageConsumer first = session.createConsumer(queue);
    MessageConsumer second = session.createConsumer(queue);
    send(queue, "1", "2", "3", "4");
    s.equal(List.of("1", "2", "3"), Jms.take(first, 3), "the first consumer gets all");
    first.close();
    s.equal(List.of("4"), Jms.take(second, 1), "the second one takes over");
    s.ok("exclusive by default");
  }

  private void recovers(String topic, String options, List<String> sent, List<String> kept) throws JMSException {
    send(new ActiveMQTopic(topic), sent.toArray(new String[0]));
    MessageConsumer late = session.createConsumer(new ActiveMQTopic(topic + options));
    send(new ActiveMQTopic(topic), "live");
    s.equal(kept, Jms.take(late, kept.size()), topic);
    s.equal(List.of("live"), Jms.take(late, 1), topic + ": then new messages");
  }

  private void recovery() throws JMSException {
    String retroactive = "?consumer.retroactive=true";
    List<String> three = List.of("1", "2", "3");
    recovers("KEEP.count", retroactive, three, List.of("2", "3"));
    recovers("KEEP.count", "", three, List.of());
    recovers("KEEP.last", "", three, List.of("3"));
    recovers("KEEP.timed", retroactive, three, three);
    recovers("KEEP.size", retroactive, three, List.of("2", "3"));
    s.ok("recovery policies");
  }

  private void deadLetters() throws JMSException {
    MessageConsumer advised = watch("MessageDLQd.Queue.OWN.a");
    ActiveMQConnection c = Jms.open(s);
    c.getRedeliveryPolicy().setMaximumRedeliveries(0);
    Session failing = c.createSession(true, Session.SESSION_TRANSACTED);
    Destination queue = new ActiveMQQueue("OWN.a");
    // It has expired before it is sent to a consumer.
    MessageConsumer expired = watch("Expired.Queue.OWN.a");
    Message late = send(queue, "late", DeliveryMode.PERSISTENT, 4, 100);
    shown(expired, late, "Expired");
    Message sent = send(queue, "poison", DeliveryMode.NON_PERSISTENT, 4, 0);
    s.equal(List.of("poison"), Jms.take(failing.createConsumer(queue), 1), "the first attempt");
    failing.rollback();
    ActiveMQMessage dead = next(session.createConsumer(new ActiveMQQueue("DLQ.OWN.a")), "the dead letter");
    s.equal("poison", Jms.text(dead), "the expired message is no dead letter");
    s.equal(DeliveryMode.PERSISTENT, dead.getJMSDeliveryMode(), "delivery mode");
    s.equal("NON_PERSISTENT", dead.getStringProperty("originalDeliveryMode"), "original delivery mode");
    s.equal(queue, dead.getOriginalDestination(), "original destination");
    s.check(dead.getJMSExpiration() > System.currentTimeMillis(), "the dead letter has a time to live");
    s.equal(null, shown(advised, sent, "MessageDLQd"), "no body");
    c.close();
    s.ok("individual dead-letter queue");

    c = open("who");
    c.getRedeliveryPolicy().setMaximumRedeliveries(0);
    failing = c.createSession(true, Session.SESSION_TRANSACTED);
    MessageConsumer subscriber = failing.createDurableSubscriber(new ActiveMQTopic("OWN.t"), "sub");
    send(new ActiveMQTopic("OWN.t"), "poison");
    s.equal(List.of("poison"), Jms.take(subscriber, 1), "the subscriber's attempt");
    failing.rollback();
    next(session.createConsumer(new ActiveMQQueue("ActiveMQ.DLQ.Topic.OWN.t.who:sub")), "its dead letter");
    c.close();
    s.ok("dead-letter queue of a durable subscription");
  }

  private void expired() throws JMSException {
    MessageConsumer expired = watch("Expired.Queue.SHARED");
    MessageConsumer deadLettered = watch("MessageDLQd.Queue.SHARED");
    Message sent = send(new ActiveMQQueue("SHARED"), "late", DeliveryMode.PERSISTENT, 4, 100);
    ActiveMQMessage advisory = next(expired, "Expired");
    s.equal(sent.getJMSMessageID(), advisory.getStringProperty("orignalMessageId"), "the id of the message");
    shown(deadLettered, sent, "MessageDLQd");
    s.equal(List.of("late"), Jms.take(session.createConsumer(new ActiveMQQueue("DEAD")), 1), "the dead letter");
    s.ok("shared dead-letter queue, Expired and MessageDLQd");
  }

  private void optionalAdvisories() throws JMSException {
    MessageConsumer unheard = watch("NoConsumer.Queue.TOLD");
    MessageConsumer delivered = watch("MessageDelivered.Queue.TOLD");
    MessageConsumer consumed = watch("MessageConsumed.Queue.TOLD");
    Destination queue = new ActiveMQQueue("TOLD");
    Message sent = send(queue, "body", DeliveryMode.NON_PERSISTENT, 4, 0);
    s.equal(List.of("body"), Jms.take(unheard, 1), "NoConsumer is the message itself");
    s.equal("body", shown(delivered, sent, "MessageDelivered"), "with its body");
    Jms.nothing(s, consumed, "MessageConsumed before the acknowledgement");
    Jms.take(session.createConsumer(queue), 1);
    s.equal("queue://TOLD", next(consumed, "MessageConsumed").getStringProperty("orignalDestination"), "where");
    s.ok("NoConsumer, MessageDelivered and MessageConsumed");
  }

  private void pendingLimit() throws JMSException {
    MessageConsumer discarded = watch("MessageDiscarded.Topic.SLOW");
    MessageConsumer slow = watch("SlowConsumer.Topic.SLOW");
    MessageConsumer subscriber = session.createConsumer(new ActiveMQTopic("SLOW?consumer.prefetchSize=2"));
    for (int i = 0; i < 10; i++) {
      send(new ActiveMQTopic("SLOW"), "m" + i);
    }
    for (int count = 1; count <= 4; count++) {
      s.equal(count, next(discarded, "MessageDiscarded").getIntProperty("discardedCount"), "their count");
    }
    s.check(next(slow, "SlowConsumer").getStringProperty("consumerId") != null, "it names the consumer");
    s.equal(List.of("m0", "m1", "m6", "m7", "m8", "m9"), Jms.take(subscriber, 6), "window and pending limit");
    s.ok("pending limit, MessageDiscarded and SlowConsumer");
  }

  private void failsWhenFull() throws JMSException {
    MessageConsumer full = watch("FULL.Queue.FULL.fail");
    int sent = 0;
    try {
      for (; sent < 100; sent++) {
        send(new ActiveMQQueue("FULL.fail"), LARGE);
      }
    } catch (ResourceAllocationException e) {
      s.check(e.getMessage().startsWith("Usage Manager Memory Limit reached"), e.getMessage());
    }
    s.equal(5, sent, "messages of 10 KB until a limit of 50 KB is reached");
    s.check(next(full, "FULL").getLongProperty("usageCount") >= 50_000, "the usage");
    s.ok("a send to a full queue fails");
  }

  private void waitsWhenFull(Destination full) throws Exception {
    ActiveMQConnection c = Jms.open(s);
    // What a subscriber has received does not count for its topic.
    c.getPrefetchPolicy().setTopicPrefetch(2);
    Session sending = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    MessageConsumer consumer = c.createSession(false, Session.AUTO_ACKNOWLEDGE).createConsumer(full);
    MessageConsumer fast = watch("FastProducer.*.FULL.wait");
    MessageProducer flooding = sending.createProducer(full);
    List<String> texts = new ArrayList<>();
    for (int i = 0; i < 20; i++) {
      texts.add(i + LARGE);
    }
    ExecutorService thread = Executors.newSingleThreadExecutor();
    Future<?> done =
        thread.submit(
            () -> {
              Jms.send(sending, flooding, texts.toArray(new String[0]));
              return null;
            });
    next(fast, "FastProducer");
    Session other = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Jms.send(other, other.createProducer(new ActiveMQQueue("FREE")), "another session goes on");
    s.check(!done.isDone(), "the producer waits");
    s.check(texts.equals(Jms.take(consumer, texts.size())), "all messages arrive in order");
    done.get();
    thread.shutdown();
    fast.close();
    c.close();
    s.ok("a producer waits for " + full);
  }

  private void idle() throws Exception {
    ActiveMQConnection c = open("away");
    Session away = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    MessageConsumer queues = watch("Queue");
    MessageConsumer topics = watch("Topic");
    away.createDurableSubscriber(new ActiveMQTopic("IDLE.t"), "sub").close();
    send(new ActiveMQQueue("IDLE.filled"), "stays");
    session.createConsumer(new ActiveMQQueue("IDLE.empty")).close();
    awaitDestination(queues, "IDLE.empty", false);
    s.equal(List.of("stays"), Jms.take(session.createConsumer(new ActiveMQQueue("IDLE.filled")), 1), "not idle");
    // The topic is idle only when its subscription is gone.
    awaitDestination(topics, "IDLE.t", false);
    try {
      away.unsubscribe("sub");
      s.check(false, "the offline subscription is removed");
    } catch (JMSException e) {
      s.check(e.getMessage().startsWith("No durable subscription exists"), e.getMessage());
    }
    s.ok("idle destinations and offline subscriptions are removed");
  }
}
