package troika.amqp10;

import static troika.amqp10.JmsPeer.next;
import static troika.amqp10.JmsPeer.take;
import static troika.amqp10.JmsPeer.text;
import static troika.amqp10.Steps.attempt;
import static troika.amqp10.Steps.words;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Enumeration;
import java.util.List;
import java.util.Random;
import javax.jms.BytesMessage;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.QueueBrowser;
import javax.jms.Session;
import javax.jms.TemporaryQueue;
import javax.jms.TemporaryTopic;
import org.apache.qpid.jms.JmsTemporaryQueue;
import troika.Scenario;

/** Qpid JMS: ActiveMQ's dialect of AMQP 1.0. This class has the steps with queues. */
public final class QpidJms {
  private static final int DELAY_MS = 300;
  /** The value of {@code JMS_AMQP_ACK_TYPE} for the outcome {@code rejected}. */
  private static final int REJECTED = 2;

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Steps<JmsPeer> steps = new Steps<>(s, () -> JmsPeer.qpid(s, ""));
      steps.compared("redelivery", "a false 1, a true 2, [b]", QpidJms::redelivery);
      steps.compared("transacted sends", "null [committed marker]", QpidJms::transactedSends);
      steps.compared("transacted receives", "a true 2, [moved] [marker]", QpidJms::transactedReceives);
      steps.compared("selectors", "[b] [a, c] JMSException", QpidJms::selectors);
      steps.compared("a browser", "[a, c] [a, b, c]", QpidJms::browser);
      steps.compared("no prefetch", "null a [b] null", QpidJms::noPrefetch);
      steps.compared("temporary destinations", "[queue] [topic] refused", QpidJms::temporary);
      steps.compared("message groups", "[g1, g1] [g2, g2]", QpidJms::groups);
      steps.compared("a rejected message", "[poison]", QpidJms::rejected);
      steps.compared("a scheduled message", "[scheduled] true", QpidJms::scheduled);
      steps.compared("a delivery delay", "[delayed] true", QpidJms::delayed);
      QpidTopics.run(steps);
      QpidPartners.run(steps);
      steps.compared("a large message over WebSocket", "true true", QpidJms::webSocket);
    });
  }

  private static String webSocket(JmsPeer peer) throws Exception {
    byte[] body = new byte[1 << 20];
    new Random(1).nextBytes(body);
    try (JmsPeer web = JmsPeer.qpid(peer.s, "amqpws", "stomp_ws", "")) {
      Queue queue = web.queue("qpid.large");
      BytesMessage message = web.session.createBytesMessage();
      message.writeBytes(body);
      List<Object> same = new ArrayList<>();
      for (JmsPeer receiver : List.of(web, peer)) {
        web.producer.send(queue, message);
        try (MessageConsumer consumer = receiver.session.createConsumer(queue)) {
          same.add(Arrays.equals(body, next(consumer).getBody(byte[].class)));
        }
      }
      return words(same.toArray());
    }
  }

  private static String delivery(Message message) throws Exception {
    return words(text(message), message.getJMSRedelivered(), message.getIntProperty("JMSXDeliveryCount"));
  }

  private static String redelivery(JmsPeer peer) throws Exception {
    Queue queue = peer.queue("qpid.redelivery");
    peer.send(queue, "a");
    List<String> seen = new ArrayList<>();
    for (boolean acknowledges : new boolean[] {false, true}) {
      try (JmsPeer other = JmsPeer.qpid(peer.s, "")) {
        Message message = next(other.connection.createSession(Session.CLIENT_ACKNOWLEDGE).createConsumer(queue));
        seen.add(delivery(message));
        if (acknowledges) message.acknowledge();
      }
    }
    peer.send(queue, "b");
    return String.join(", ", seen) + ", " + peer.take(queue, 1);
  }

  private static String transactedSends(JmsPeer peer) throws Exception {
    Queue queue = peer.queue("qpid.sends");
    Session transacted = peer.connection.createSession(Session.SESSION_TRANSACTED);
    MessageProducer producer = transacted.createProducer(queue);
    MessageConsumer consumer = peer.session.createConsumer(queue);
    producer.send(peer.message("rolled back"));
    transacted.rollback();
    producer.send(peer.message("committed"));
    String early = text(consumer.receiveNoWait());
    transacted.commit();
    producer.send(peer.message("abandoned"));
    transacted.close();
    peer.send(queue, "marker");
    return early + " [" + String.join(" ", take(consumer, 2)) + "]";
  }

  private static String transactedReceives(JmsPeer peer) throws Exception {
    Queue from = peer.queue("qpid.from");
    Queue to = peer.queue("qpid.to");
    peer.send(from, "a");
    Session transacted = peer.connection.createSession(Session.SESSION_TRANSACTED);
    MessageConsumer consumer = transacted.createConsumer(from);
    next(consumer);
    transacted.rollback();
    String again = delivery(next(consumer));
    transacted.createProducer(to).send(peer.message("moved"));
    transacted.commit();
    transacted.close();
    peer.send(from, "marker");
    return again + ", " + words(peer.take(to, 1), peer.take(from, 1));
  }

  private static String selectors(JmsPeer peer) throws Exception {
    Queue queue = peer.queue("qpid.selectors");
    for (String text : List.of("a", "b", "c")) {
      Message message = peer.message(text);
      message.setJMSType("kind " + text);
      message.setJMSCorrelationID("id " + text);
      peer.producer.send(queue, message);
    }
    String selector = "text = 'b' AND JMSPriority = 4 AND JMSDeliveryMode = 'PERSISTENT'";
    return words(take(peer.session.createConsumer(queue, selector), 1),
        take(peer.session.createConsumer(queue, "JMSCorrelationID IN ('id a', 'id c')"), 2),
        attempt(() -> {
          try (JmsPeer unchecked = JmsPeer.qpid(peer.s, "&jms.validateSelector=false")) {
            return unchecked.session.createConsumer(queue, "text = = 1");
          }
        }));
  }

  private static String browser(JmsPeer peer) throws Exception {
    Queue queue = peer.queue("qpid.browsed");
    peer.send(queue, "a", "b", "c");
    List<String> browsed = new ArrayList<>();
    try (QueueBrowser browser = peer.session.createBrowser(queue, "text <> 'b'")) {
      for (Enumeration<?> all = browser.getEnumeration(); all.hasMoreElements(); ) {
        browsed.add(text((Message) all.nextElement()));
      }
    }
    return words(browsed, peer.take(queue, 3));
  }

  private static String noPrefetch(JmsPeer peer) throws Exception {
    Queue queue = peer.queue("qpid.pulled");
    try (JmsPeer pulling = JmsPeer.qpid(peer.s, "&jms.prefetchPolicy.all=0")) {
      MessageConsumer consumer = pulling.session.createConsumer(queue);
      String empty = text(consumer.receiveNoWait());
      peer.send(queue, "a", "b");
      return words(empty, text(next(consumer)), peer.take(queue, 1), text(consumer.receive(1)));
    }
  }

  private static String temporary(JmsPeer peer) throws Exception {
    TemporaryQueue queue = peer.session.createTemporaryQueue();
    TemporaryTopic topic = peer.session.createTemporaryTopic();
    MessageConsumer subscriber = peer.session.createConsumer(topic);
    try (JmsPeer other = JmsPeer.qpid(peer.s, "")) {
      other.send(queue, "queue");
      other.send(topic, "topic");
      String received = words(peer.take(queue, 1), take(subscriber, 1));
      // Another object, which does not know of the deletion.
      Queue known = new JmsTemporaryQueue(queue.getQueueName());
      queue.delete();
      try {
        other.session.createProducer(known).send(other.message("late"));
        return words(received, "sent");
      } catch (JMSException expected) {
        return words(received, "refused");
      }
    }
  }

  private static String groups(JmsPeer peer) throws Exception {
    Queue queue = peer.queue("qpid.groups");
    List<MessageConsumer> consumers = List.of(peer.session.createConsumer(queue), peer.session.createConsumer(queue));
    // Both have credit after a drain.
    for (MessageConsumer consumer : consumers) consumer.receiveNoWait();
    for (String group : List.of("g1", "g1", "g2", "g2")) {
      Message message = peer.message(group);
      message.setStringProperty("JMSXGroupID", group);
      peer.producer.send(queue, message);
    }
    List<List<String>> taken = List.of(new ArrayList<>(), new ArrayList<>());
    peer.s.await("all messages", () -> {
      for (int n = 0; n < 2; n++) {
        Message message = consumers.get(n).receiveNoWait();
        if (message != null) taken.get(n).add(text(message));
      }
      return taken.get(0).size() + taken.get(1).size() == 4;
    });
    return words(taken.stream().map(String::valueOf).sorted().toArray());
  }

  private static Object rejected(JmsPeer peer) throws Exception {
    Queue queue = peer.queue("qpid.rejected");
    peer.send(queue, "poison");
    Message message = next(peer.connection.createSession(Session.CLIENT_ACKNOWLEDGE).createConsumer(queue));
    message.setIntProperty("JMS_AMQP_ACK_TYPE", REJECTED);
    message.acknowledge();
    return peer.take(peer.session.createQueue("ActiveMQ.DLQ"), 1);
  }

  private static String scheduled(JmsPeer peer) throws Exception {
    Message message = peer.message("scheduled");
    message.setLongProperty("AMQ_SCHEDULED_DELAY", DELAY_MS);
    return late(peer, peer.queue("qpid.scheduled"), message);
  }

  private static String delayed(JmsPeer peer) throws Exception {
    peer.producer.setDeliveryDelay(DELAY_MS);
    return late(peer, peer.queue("qpid.delayed"), peer.message("delayed"));
  }

  private static String late(JmsPeer peer, Queue queue, Message message) throws Exception {
    long sent = System.currentTimeMillis();
    peer.producer.send(queue, message);
    return words(peer.take(queue, 1), System.currentTimeMillis() - sent >= DELAY_MS);
  }
}
