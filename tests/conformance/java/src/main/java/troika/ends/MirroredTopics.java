package troika.ends;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import troika.Scenario;

/** {@code troika migrate start --mirror} from ActiveMQ. The subscriber in each broker is a queue of a virtual topic. */
final class MirroredTopics {
  private static final ActiveMQTopic TOPIC = new ActiveMQTopic("VirtualTopic.m:é");
  private static final String SUBSCRIBER = "Consumer.b." + TOPIC.getPhysicalName();

  private final Scenario s;
  private final MigrationBrokers brokers;
  private final JmsClient old;
  private final JmsClient here;
  private int sent;

  MirroredTopics(Scenario s, MigrationBrokers brokers, JmsClient old, JmsClient here) {
    this.s = s;
    this.brokers = brokers;
    this.old = old;
    this.here = here;
  }

  void run() throws Exception {
    for (JmsClient broker : List.of(old, here)) {
      broker.receive(new ActiveMQQueue(SUBSCRIBER), 0);
    }
    send(1);
    JsonNode planned = start("--dry-run");
    s.check(!planned.toString().contains("Advisory") && addedSubscriptions() == 0, "a dry run: " + planned);
    start();
    brokers.isRefused("with --mirror is under way", "start", brokers.url);
    s.equal(1L, addedSubscriptions(), "the added subscriptions");
    send(100);
    if (brokers.isOriginal) {
      send(5_000);
      brokers.here.kill();
      send(5_000);
      brokers.here.start(s);
      brokers.old.kill();
      brokers.startOld();
      send(100);
    }
    JsonNode checked = brokers.migrate("cutover", "--idle", brokers.isOriginal ? "1" : "0", "--timeout", "100");
    s.equal(sent - 1, Migration.queue(checked, TOPIC.getPhysicalName()).path("moved").asInt(), "the count");
    s.equal(numbers(1, sent), here.texts(SUBSCRIBER, sent - 1), "the copies");
    s.equal(numbers(0, sent), old.texts(SUBSCRIBER, sent), "the messages at the source");
    s.equal(0L, addedSubscriptions(), "the added subscriptions after the cutover");
    s.ok("a mirror has copied " + (sent - 1) + " new messages of a topic once, and has removed its subscription");

    start();
    send(brokers.isOriginal ? 5_000 : 100);
    if (brokers.isOriginal) {
      brokers.old.kill();
      brokers.isRefused("\"troika-mirror.", "abort");
      brokers.startOld();
    }
    brokers.migrate("abort");
    s.equal(0L, addedSubscriptions(), "the added subscriptions after an abort");
    s.ok("an abort removes the subscription, too");
  }

  private JsonNode start(String... options) throws Exception {
    List<String> words = new ArrayList<>(List.of("--mirror", "--only", "^VirtualTopic.m"));
    words.addAll(List.of(options));
    return brokers.start(words.toArray(String[]::new));
  }

  private long addedSubscriptions() throws Exception {
    JsonNode mbeans = brokers.jolokia("search/org.apache.activemq:destinationType=Topic,endpoint=Consumer,*")
        .required("value");
    return IntStream.range(0, mbeans.size()).filter(it -> mbeans.get(it).asText().contains("troika-mirror")).count();
  }

  private static List<String> numbers(int first, int end) {
    return IntStream.range(first, end).mapToObj(String::valueOf).toList();
  }

  private void send(int count) throws Exception {
    old.send(TOPIC, numbers(sent, sent + count));
    sent += count;
  }
}
