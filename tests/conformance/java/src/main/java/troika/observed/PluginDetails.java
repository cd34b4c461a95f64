package troika.observed;

import static javax.jms.DeliveryMode.NON_PERSISTENT;
import static javax.jms.DeliveryMode.PERSISTENT;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Session;
import org.apache.activemq.command.ActiveMQMapMessage;
import org.apache.activemq.command.ActiveMQTopic;
import troika.observed.Observer.Step;

/** The statistics and redelivery plugins of {@code activemq/details.xml}. */
public final class PluginDetails {
  private static final String STATISTICS = "ActiveMQ.Statistics.";
  private static final String COUNTS = "size enqueueCount dequeueCount dispatchCount inflightCount expiredCount "
      + "consumerCount producerCount messagesCached";

  private PluginDetails() {}

  public static void main(String[] argv) {
    Observer.run(argv, steps -> {
      counts(steps);
      measurements(steps);
      redelivery(steps);
    });
  }

  /** The entries of the first reply. */
  private static Map<String, Object> ask(Observer o, String name, String... flags) throws JMSException {
    Destination replies = o.session.createTemporaryQueue();
    MessageConsumer consumer = o.session.createConsumer(replies);
    Message request = o.session.createMessage();
    request.setJMSReplyTo(replies);
    for (String flag : flags) {
      request.setBooleanProperty(STATISTICS + flag, true);
    }
    o.send(Observer.to(name), request);
    ActiveMQMapMessage reply = (ActiveMQMapMessage) o.take(consumer, 1).get(0);
    Map<String, Object> entries = new TreeMap<>();
    for (String key : reply.getContentMap().keySet()) {
      entries.put(key, reply.getObject(key));
    }
    return entries;
  }

  private static Map<String, Object> only(Map<String, Object> entries, String keys) {
    entries.keySet().retainAll(List.of(keys.split(" ")));
    return entries;
  }

  private static Map<String, Object> arePositive(Map<String, Object> entries, String keys) {
    only(entries, keys).replaceAll((key, value) -> ((Number) value).doubleValue() > 0);
    return entries;
  }

  private static void counts(Map<String, Step> steps) {
    for (String subject : List.of("Broker", "Destination.typed")) {
      steps.put("keys and types of " + subject, o -> {
        o.send("typed", "m");
        Map<String, Object> entries = ask(o, STATISTICS + subject);
        entries.replaceAll((key, value) -> value.getClass().getSimpleName());
        return entries;
      });
    }
    steps.put("counts of a queue", o -> {
      o.session.createProducer(Observer.to("counted"));
      o.send("counted", "1", "2", "3", "4");
      o.consume("counted?consumer.prefetchSize=2").receive();
      Thread.sleep(1_000);
      return only(ask(o, STATISTICS + "Destination.counted"), COUNTS);
    });
    steps.put("counts of a topic", o -> {
      MessageConsumer subscriber = o.consume("topic://counted");
      o.send("topic://counted", "1", "2", "3");
      o.take(subscriber, 3);
      return only(ask(o, "topic://" + STATISTICS + "Destination.counted"), COUNTS);
    });
    steps.put("the time of the first message", o -> {
      o.send("dated", "m");
      try {
        String flag = "Destination.Include.First.Message.Timestamp";
        return only(ask(o, STATISTICS + "Destination.dated", flag), "firstMessageTimestamp");
      } catch (JMSException e) {
        return "refused";
      }
    });
    steps.put("the addresses of the broker", o -> {
      Map<String, Object> entries = only(ask(o, STATISTICS + "Broker"), "openwire stomp vm dataDirectory");
      entries.values().removeIf(""::equals);
      return entries.keySet();
    });
  }

  private static void measurements(Map<String, Step> steps) {
    steps.put("memory of a queue with a limit", o -> {
      o.send("FULL.measured", "x".repeat(12_000), "x".repeat(12_000));
      Map<String, Object> entries = ask(o, STATISTICS + "Destination.FULL.measured");
      entries.computeIfPresent("memoryUsage", (key, bytes) -> (long) bytes / 1000 + " KB");
      entries.computeIfPresent("averageMessageSize", (key, bytes) -> (long) bytes / 1000 + " KB");
      return only(entries, "memoryUsage memoryLimit memoryPercentUsage averageMessageSize");
    });
    steps.put("memory of a topic with a limit", o -> {
      o.consume("topic://FULL.measured?consumer.prefetchSize=2");
      o.send("topic://FULL.measured", "x", "x", "x".repeat(12_000), "x".repeat(12_000));
      return only(ask(o, "topic://" + STATISTICS + "Destination.FULL.measured"), "memoryLimit memoryPercentUsage");
    });
    for (String subject : List.of("Broker", "Destination.timed")) {
      steps.put("memory and enqueue times of " + subject, o -> {
        String queue = subject.equals("Broker") ? "other" : "timed";
        o.send(queue, "taken", "left");
        Thread.sleep(50);
        o.consume(queue + "?consumer.prefetchSize=0").receive();
        String keys = "memoryUsage memoryLimit averageEnqueueTime maxEnqueueTime";
        return arePositive(ask(o, STATISTICS + subject), keys);
      });
    }
  }

  private static void redelivery(Map<String, Step> steps) {
    for (int mode : new int[] {PERSISTENT, NON_PERSISTENT}) {
      String kind = mode == PERSISTENT ? "persistent" : "non-persistent";
      steps.put("redelivery of a " + kind + " message", o -> {
        o.send("RETRY." + kind, "m", mode, 4, 0);
        o.reject("RETRY." + kind);
        return o.details(o.consume("RETRY." + kind), 1);
      });
    }
    steps.put("dead letter after the last redelivery", o -> {
      o.send("RETRY.dead", "m");
      o.reject("RETRY.dead");
      o.reject("RETRY.dead");
      return o.details(o.consume("ActiveMQ.DLQ", "JMSDestination = 'queue://RETRY.dead'"), 1);
    });
    steps.put("redelivery in a composite queue", o -> {
      o.send("RETRY.both", "m");
      o.reject("RETRY.both");
      o.take(o.consume("RETRY.both"), 1);
      return o.texts(o.consume("retried.out"), 1);
    });
    steps.put("redelivery in the queue of a virtual topic", o -> {
      o.consume("C.retry.V.again").close();
      MessageConsumer other = o.consume("C.other.V.again");
      o.send("topic://V.again", "m");
      o.reject("C.retry.V.again");
      return List.of(o.texts(o.consume("C.retry.V.again"), 1), o.texts(other, 1));
    });
    steps.put("redelivery to a durable subscription, and to another one", o -> {
      Session failing = o.connection.createSession(true, Session.SESSION_TRANSACTED);
      MessageConsumer subscriber = failing.createDurableSubscriber(new ActiveMQTopic("RETRY.topic"), "failing");
      MessageConsumer other = o.consume("topic://RETRY.topic");
      o.send("topic://RETRY.topic", "m");
      o.take(subscriber, 1);
      failing.rollback();
      return List.of(o.texts(subscriber, 1), o.texts(other, 1));
    });
  }
}
