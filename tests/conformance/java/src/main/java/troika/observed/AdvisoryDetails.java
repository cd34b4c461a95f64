package troika.observed;

import static javax.jms.DeliveryMode.NON_PERSISTENT;
import static javax.jms.DeliveryMode.PERSISTENT;

import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import troika.observed.Observer.Step;

/** The advisories about messages, with {@code activemq/details.xml}. */
public final class AdvisoryDetails {
  private AdvisoryDetails() {}

  public static void main(String[] argv) {
    Observer.run(argv, steps -> {
      byDefault(steps);
      byPolicy(steps);
      pressure(steps);
    });
  }

  private static void byDefault(Map<String, Step> steps) {
    for (String advisory : List.of("Expired", "MessageDLQd")) {
      steps.put(advisory + " of a queue", o -> {
        MessageConsumer watcher = o.watch(advisory + ".Queue.late." + advisory);
        o.send("late." + advisory, "m", PERSISTENT, 4, 1_000);
        return o.details(watcher, 1);
      });
      steps.put(advisory + " of an offline subscription", o -> {
        MessageConsumer watcher = o.watch(advisory + ".Topic.late." + advisory);
        o.durable("late." + advisory).close();
        o.send("topic://late." + advisory, "m", PERSISTENT, 4, 1_000);
        return o.details(watcher, 1);
      });
    }
    steps.put("Expired of a non-persistent message", o -> {
      MessageConsumer expired = o.watch("Expired.Queue.late.volatile");
      MessageConsumer dead = o.watch("MessageDLQd.Queue.late.volatile");
      o.send("late.volatile", "m", NON_PERSISTENT, 4, 1_000);
      return List.of(o.take(expired, 1).size(), o.take(dead, 0).size());
    });
    steps.put("Expired in the client of a subscriber", o -> {
      MessageConsumer expired = o.watch("Expired.Topic.late.client");
      MessageConsumer subscriber = o.consume("topic://late.client");
      o.send("topic://late.client", "m", NON_PERSISTENT, 4, 2_000);
      Thread.sleep(2_500);
      return List.of(o.take(subscriber, 0).size(), o.take(expired, 0).size());
    });
    steps.put("MessageDLQd after a rejection", o -> {
      MessageConsumer watcher = o.watch("MessageDLQd.Queue.OWN.advised");
      o.send("OWN.advised", "m");
      o.reject("OWN.advised");
      return o.details(watcher, 1);
    });
    steps.put("the properties that name the broker", o -> {
      MessageConsumer watcher = o.watch("Expired.Queue.late.origin");
      o.send("late.origin", "m", NON_PERSISTENT, 4, 1_000);
      Message advisory = o.take(watcher, 1).get(0);
      return List.of(advisory.getStringProperty("originBrokerId"), advisory.getStringProperty("originBrokerName"),
          advisory.getStringProperty("originBrokerURL"));
    });
  }

  private static void byPolicy(Map<String, Step> steps) {
    for (String kind : List.of("Queue", "Topic")) {
      String prefix = kind.toLowerCase() + "://";
      for (String advisory : List.of("MessageDelivered", "MessageDispatched", "MessageConsumed")) {
        steps.put(advisory + " of a " + kind, o -> {
          MessageConsumer watcher = o.watch(advisory + "." + kind + ".TOLD." + advisory);
          MessageConsumer consumer = o.consume(prefix + "TOLD." + advisory);
          o.send(prefix + "TOLD." + advisory, "m");
          o.take(consumer, 1);
          return o.details(watcher, 1);
        });
      }
      steps.put("NoConsumer of a " + kind, o -> {
        MessageConsumer watcher = o.watch("NoConsumer." + kind + ".TOLD.nobody");
        o.send(prefix + "TOLD.nobody", "stored");
        o.send(prefix + "TOLD.nobody", "volatile", NON_PERSISTENT, 4, 0);
        return o.details(watcher, 1);
      });
    }
    steps.put("MessageDispatched of a browser", o -> {
      MessageConsumer watcher = o.watch("MessageDispatched.Queue.TOLD.browsed");
      o.send("TOLD.browsed", "m");
      o.session.createBrowser(o.session.createQueue("TOLD.browsed")).getEnumeration().nextElement();
      return o.details(watcher, 0);
    });
    steps.put("no advisory without its policy", o -> {
      MessageConsumer watcher = o.watch("*.Queue.untold");
      o.send("untold", "m", NON_PERSISTENT, 4, 0);
      o.take(o.consume("untold"), 1);
      TreeSet<String> topics = new TreeSet<>();
      for (Message advisory : o.take(watcher, 1)) {
        topics.add(advisory.getJMSDestination().toString());
      }
      return topics;
    });
  }

  private static void pressure(Map<String, Step> steps) {
    for (String advisory : List.of("MessageDiscarded", "SlowConsumer")) {
      steps.put(advisory + " of a Topic", o -> {
        MessageConsumer watcher = o.watch(advisory + ".Topic.SLOW." + advisory);
        o.consume("topic://SLOW." + advisory + "?consumer.prefetchSize=2");
        o.send("topic://SLOW." + advisory, "1", "2", "3", "4", "5");
        return o.details(watcher, 1);
      });
    }
    steps.put("SlowConsumer of a Queue", o -> {
      MessageConsumer watcher = o.watch("SlowConsumer.Queue.SLOW.queue");
      o.consume("SLOW.queue?consumer.prefetchSize=2");
      o.send("SLOW.queue", "1", "2", "3", "4", "5");
      // ActiveMQ repeats it as often as it tries to dispatch.
      return new TreeSet<>(o.details(watcher, 1));
    });
    for (String advisory : List.of("FULL", "FastProducer")) {
      steps.put(advisory + " of a Queue", o -> {
        MessageConsumer watcher = o.watch(advisory + ".Queue.FULL." + advisory);
        o.fill("FULL." + advisory, PERSISTENT);
        return o.details(watcher, 1).toString().replaceAll("\\d{4}, usageName=\\w+", "xxxx, usageName=BROKER");
      });
    }
  }
}
