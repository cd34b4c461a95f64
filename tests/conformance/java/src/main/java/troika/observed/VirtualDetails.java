package troika.observed;

import static javax.jms.DeliveryMode.NON_PERSISTENT;
import static javax.jms.DeliveryMode.PERSISTENT;

import java.util.List;
import java.util.Map;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import troika.observed.Observer.Step;

/** The virtual topics and composite destinations of {@code activemq/details.xml}. */
public final class VirtualDetails {
  private VirtualDetails() {}

  public static void main(String[] argv) {
    Observer.run(argv, steps -> {
      virtualTopics(steps);
      composites(steps);
      policiesOfTargets(steps);
    });
  }

  private static void virtualTopics(Map<String, Step> steps) {
    steps.put("a virtual topic with a postfix", o -> {
      MessageConsumer consumer = o.consume("P.Post.a.mine.end");
      o.send("topic://Post.a", "m", NON_PERSISTENT, 4, 0);
      return o.details(consumer, 1);
    });
    steps.put("a queue collects only from its creation on", o -> {
      o.send("topic://V.early", "before");
      o.consume("C.a.V.early").close();
      o.send("topic://V.early", "after");
      return o.texts(o.consume("C.a.V.early"), 1);
    });
    steps.put("a scheduled message for a virtual topic", o -> {
      MessageConsumer consumer = o.consume("C.a.V.scheduled");
      Message message = o.session.createTextMessage("m");
      message.setLongProperty("AMQ_SCHEDULED_DELAY", 100);
      o.send(Observer.to("topic://V.scheduled"), message);
      return o.details(consumer, 1);
    });
    steps.put("priorities in the queue of a virtual topic", o -> {
      o.consume("C.ranked.V.ranked").close();
      o.sendRanked("topic://V.ranked", 1, 9, 4);
      return o.texts(o.consume("C.ranked.V.ranked"), 3);
    });
    steps.put("dead letter of the queue of a virtual topic", o -> {
      o.consume("C.own.V.dead").close();
      o.send("topic://V.dead", "m");
      o.reject("C.own.V.dead");
      return o.details(o.consume("DLQ.C.own.V.dead.end"), 1);
    });
  }

  private static void composites(Map<String, Step> steps) {
    steps.put("a target that is composite or virtual itself", o -> {
      MessageConsumer third = o.consume("chain.third");
      MessageConsumer virtual = o.consume("C.a.V.chained");
      o.send("chain.first", "m");
      return List.of(o.details(third, 1), o.details(virtual, 1));
    });
    steps.put("a target that two filters select", o -> {
      o.send("twice.in", "m");
      return o.texts(o.consume("twice.out"), 1);
    });
    steps.put("a composite queue that keeps its messages", o -> {
      o.send("both.in", "m");
      return List.of(o.details(o.consume("both.in"), 1), o.details(o.consume("both.out"), 1));
    });
    steps.put("a composite topic with filters", o -> {
      MessageConsumer source = o.consume("topic://filter.in");
      MessageConsumer high = o.consume("topic://filter.high");
      o.sendRanked("topic://filter.in", 1, 4, 9);
      return List.of(o.details(high, 1), o.texts(o.consume("filter.low"), 1), o.texts(source, 0));
    });
    steps.put("a deleted target", o -> {
      o.send("gone.in", "before");
      o.connection.destroyDestination(Observer.to("gone.out"));
      o.send("gone.in", "after");
      return o.texts(o.consume("gone.out"), 1);
    });
  }

  private static void policiesOfTargets(Map<String, Step> steps) {
    steps.put("recovery of a forwarded message", o -> {
      o.send("kept.in", "m");
      return o.texts(o.consume("topic://KEEP.forwarded?consumer.retroactive=true"), 0);
    });
    steps.put("memory limit of a target", o -> o.fill("full.in", PERSISTENT));
    steps.put("MessageDelivered of a target", o -> {
      MessageConsumer watcher = o.watch("MessageDelivered.Queue.TOLD.forwarded");
      o.send("told.in", "m");
      return o.take(watcher, 0).size();
    });
  }
}
