package troika.amqp10;

import static troika.amqp10.JmsPeer.take;
import static troika.amqp10.Steps.attempt;
import static troika.amqp10.Steps.words;

import java.util.ArrayList;
import java.util.List;
import javax.jms.MessageConsumer;
import javax.jms.Topic;

/** The steps of {@link QpidJms} with topics and their subscriptions. */
final class QpidTopics {
  private QpidTopics() {}

  static void run(Steps<JmsPeer> steps) throws Exception {
    steps.compared("subscribers of a topic", "[own, other] [other] [other] [own, other]", QpidTopics::subscribers);
    steps.compared("a durable subscription", "[missed] [new] InvalidDestinationException", QpidTopics::durable);
    steps.compared("a client id twice", "InvalidClientIDException", QpidTopics::clientIdTwice);
    steps.compared("a shared subscription", "[a, b] [new]", peer -> attempt(() -> shared(peer)));
    steps.compared("a shared durable subscription", "[a, b] [missed]", peer -> attempt(() -> sharedDurable(peer)));
  }

  private static String subscribers(JmsPeer peer) throws Exception {
    Topic topic = peer.topic("qpid.news.today");
    List<MessageConsumer> all = List.of(
        peer.session.createConsumer(topic),
        peer.session.createConsumer(topic, null, true),
        peer.session.createConsumer(topic, "text = 'other'"),
        peer.session.createConsumer(peer.session.createTopic("qpid.news.>")));
    peer.send(topic, "own");
    try (JmsPeer other = JmsPeer.qpid(peer.s, "")) {
      other.send(topic, "other");
    }
    return words(take(all.get(0), 2), take(all.get(1), 1), take(all.get(2), 1), take(all.get(3), 2));
  }

  private static String durable(JmsPeer peer) throws Exception {
    Topic topic = peer.topic("qpid.durable");
    String selector = "text <> 'skipped'";
    try (JmsPeer subscriber = JmsPeer.named(peer.s, "durable")) {
      subscriber.session.createDurableSubscriber(topic, "news", selector, false).close();
    }
    peer.send(topic, "skipped", "missed");
    try (JmsPeer subscriber = JmsPeer.named(peer.s, "durable")) {
      MessageConsumer consumer = subscriber.session.createDurableSubscriber(topic, "news", selector, false);
      List<String> missed = take(consumer, 1);
      consumer.close();
      peer.send(topic, "deleted");
      subscriber.session.unsubscribe("news");
      consumer = subscriber.session.createDurableSubscriber(topic, "news", selector, false);
      peer.send(topic, "new");
      return words(missed, take(consumer, 1), attempt(() -> {
        subscriber.session.unsubscribe("unknown");
        return "unsubscribed";
      }));
    }
  }

  private static String clientIdTwice(JmsPeer peer) throws Exception {
    JmsPeer first = JmsPeer.named(peer.s, "twice");
    String outcome = attempt(() -> JmsPeer.named(peer.s, "twice"));
    first.close();
    return outcome;
  }

  /** Subscribes a connection. */
  private interface Subscription {
    MessageConsumer of(JmsPeer peer) throws Exception;
  }

  /** Two connections without a client id take one message each, and close their consumers. */
  private static List<String> share(JmsPeer peer, Topic topic, Subscription subscription) throws Exception {
    String pulling = "&jms.prefetchPolicy.all=0";
    try (JmsPeer first = JmsPeer.qpid(peer.s, pulling);
        JmsPeer second = JmsPeer.qpid(peer.s, pulling);
        MessageConsumer one = subscription.of(first);
        MessageConsumer two = subscription.of(second)) {
      peer.send(topic, "a", "b");
      List<String> taken = new ArrayList<>(take(one, 1));
      taken.addAll(take(two, 1));
      return taken;
    }
  }

  /** It ends with its last consumer. */
  private static String shared(JmsPeer peer) throws Exception {
    Topic topic = peer.topic("qpid.shared");
    Subscription subscription = it -> it.session.createSharedConsumer(topic, peer.s.name("workers"));
    List<String> taken = share(peer, topic, subscription);
    peer.send(topic, "unheard");
    MessageConsumer later = subscription.of(peer);
    peer.send(topic, "new");
    return words(taken, take(later, 1));
  }

  private static String sharedDurable(JmsPeer peer) throws Exception {
    Topic topic = peer.topic("qpid.shared.durable");
    String name = peer.s.name("keepers");
    Subscription subscription = it -> it.session.createSharedDurableConsumer(topic, name);
    List<String> taken = share(peer, topic, subscription);
    peer.send(topic, "missed");
    MessageConsumer later = subscription.of(peer);
    String outcome = words(taken, take(later, 1));
    later.close();
    peer.session.unsubscribe(name);
    return outcome;
  }
}
