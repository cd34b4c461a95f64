package troika.ends;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import javax.jms.DeliveryMode;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import org.apache.activemq.command.ActiveMQTopic;
import troika.Scenario;

/** Durable subscriptions whose backlog ActiveMQ would delete if a migration resumed them with other values. */
final class MigratedSubscriptions {
  private static final int BACKLOG = 2_500;

  private record Subscription(String client, String name, String topic, String selector, boolean noLocal) {}

  private static final Subscription ALL = new Subscription("shop:1", "all", "news.eu", null, false);
  private static final Subscription EVEN = new Subscription("shop:1", "even ones", "news.>", "n % 2 = 0", false);
  private static final Subscription BOTH = new Subscription("shop:1", "both", "news.eu,sport", null, false);
  private static final Subscription FOREIGN = new Subscription("quiet", "foreign", "news.eu", null, true);
  private static final Subscription RANKED = new Subscription("ranker", "ranked", "ranked", null, false);

  private final Scenario s;
  private final JmsClient old;
  private final JmsClient here;

  MigratedSubscriptions(Scenario s, JmsClient old, JmsClient here) {
    this.s = s;
    this.old = old;
    this.here = here;
  }

  void fill() throws Exception {
    for (Subscription it : List.of(ALL, EVEN, BOTH, FOREIGN, RANKED)) {
      take(old, it, 0);
    }
    send(old, 0, BACKLOG);
    old.session(null, session -> {
      MessageProducer producer = session.createProducer(new ActiveMQTopic(RANKED.topic));
      for (int priority : List.of(1, 9, 5)) {
        Message message = session.createMessage();
        message.setIntProperty("n", priority);
        producer.send(message, DeliveryMode.PERSISTENT, priority, 0);
      }
    });
  }

  /** While the links take turns. */
  void sendMore() throws Exception {
    send(old, BACKLOG, BACKLOG + 100);
  }

  /** The last messages are sent to Troika before any subscriber has been there. */
  void check() throws Exception {
    int count = BACKLOG + 110;
    send(here, BACKLOG + 100, count);
    List<Integer> numbers = IntStream.range(0, count).boxed().toList();
    for (Subscription it : List.of(ALL, BOTH, FOREIGN)) {
      s.equal(numbers, take(here, it, count), "the messages of " + it);
    }
    s.equal(numbers.stream().filter(n -> n % 2 == 0).toList(), take(here, EVEN, count / 2), "the selected messages");
    s.equal(List.of(9, 5, 1), take(here, RANKED, 3), "the order under a destination policy");
    s.ok("durable subscribers resume here, with selector, wildcard, composite topic, noLocal and a shared client id");
  }

  private static void send(JmsClient broker, int first, int end) throws Exception {
    broker.session(null, session -> {
      MessageProducer producer = session.createProducer(new ActiveMQTopic(ALL.topic));
      for (int n = first; n < end; n++) {
        Message message = session.createTextMessage("news");
        message.setIntProperty("n", n);
        producer.send(message);
      }
    });
  }

  private List<Integer> take(JmsClient broker, Subscription it, int count) throws Exception {
    List<Integer> found = new ArrayList<>();
    broker.session(it.client, session -> {
      MessageConsumer consumer =
          session.createDurableSubscriber(new ActiveMQTopic(it.topic), it.name, it.selector, it.noLocal);
      s.await(count + " messages of " + it, () -> {
        for (Message next; (next = consumer.receive(100)) != null; ) {
          found.add(next.getIntProperty("n"));
        }
        return found.size() >= count;
      });
    });
    return found;
  }
}
