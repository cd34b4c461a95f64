package troika.observed;

import static javax.jms.DeliveryMode.NON_PERSISTENT;
import static javax.jms.DeliveryMode.PERSISTENT;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Session;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.activemq.command.DestinationInfo;
import troika.observed.Observer.Step;

/** The destination policies of {@code activemq/details.xml}. */
public final class PolicyDetails {
  private static final String RETROACTIVE = "?consumer.retroactive=true";

  private PolicyDetails() {}

  public static void main(String[] argv) {
    Observer.run(argv, steps -> {
      order(steps);
      space(steps);
      recovery(steps);
      deadLetters(steps);
      steps.put("an idle queue stays while it has a producer or a consumer", PolicyDetails::idle);
    });
  }

  private static void order(Map<String, Step> steps) {
    for (String name : List.of("RANKED", "RANKED.b.c", "RANKED.b.plain", "unranked")) {
      steps.put("priorities in " + name, o -> {
        o.sendRanked(name, 0, 5, 3, 9, 4, 6);
        return o.texts(o.consume(name), 6);
      });
    }
    steps.put("priorities in a durable subscription", o -> {
      o.durable("RANKED.durable").close();
      o.sendRanked("topic://RANKED.durable", 1, 4, 9);
      return o.texts(o.durable("RANKED.durable"), 3);
    });
    steps.put("priorities beyond the prefetch of a subscriber", o -> {
      MessageConsumer subscriber = o.consume("topic://RANKED.live?consumer.prefetchSize=2");
      o.sendRanked("topic://RANKED.live", 4, 4, 4, 4, 4, 4, 1, 9);
      List<String> texts = o.texts(subscriber, 8);
      return texts.indexOf("9") < texts.indexOf("1") ? "by priority" : "as sent";
    });
    steps.put("an exclusive consumer with a higher priority", o -> {
      MessageConsumer first = o.consume("ALONE");
      MessageConsumer second = o.consume("ALONE?consumer.priority=5");
      o.send("ALONE", "1", "2");
      return List.of(o.texts(second, 2), o.texts(first, 0));
    });
  }

  private static void space(Map<String, Step> steps) {
    for (int mode : new int[] {PERSISTENT, NON_PERSISTENT}) {
      String kind = mode == PERSISTENT ? "persistent" : "non-persistent";
      steps.put("memory limit of a queue in memory, " + kind, o -> o.fill("FULL." + kind, mode));
      steps.put("memory limit of a stored queue, " + kind, o -> o.fill("FULL.stored." + kind, mode));
      steps.put("memory limit of a topic, " + kind, o -> {
        o.consume("topic://FULL." + kind + "?consumer.prefetchSize=2");
        return o.fill("topic://FULL." + kind, mode);
      });
      steps.put("memory limit of a topic with an offline subscriber, " + kind, o -> {
        o.durable("FULL.offline." + kind).close();
        return o.fill("topic://FULL.offline." + kind, mode);
      });
    }
    steps.put("memory limit of a topic, within the prefetch", o -> {
      o.consume("topic://FULL.prefetched");
      return o.fill("topic://FULL.prefetched", NON_PERSISTENT);
    });
    steps.put("sendFailIfNoSpace in a policy", o -> o.fill("FULL.fail", PERSISTENT));
    steps.put("memory limit without flow control", o -> {
      MessageConsumer subscriber = o.consume("topic://FULL.free?consumer.prefetchSize=2");
      return o.fill("topic://FULL.free", NON_PERSISTENT) + ", received " + o.take(subscriber, 20).size();
    });
    for (String topic : List.of("RATE", "NONE", "unlimited")) {
      steps.put("pending limit of " + topic, o -> {
        MessageConsumer subscriber = o.consume("topic://" + topic + "?consumer.prefetchSize=2");
        o.send("topic://" + topic, "0", "1", "2", "3", "4", "5", "6", "7", "8", "9");
        return o.texts(subscriber, 2);
      });
    }
  }

  private static void recovery(Map<String, Step> steps) {
    steps.put("recovery with a selector", o -> {
      o.sendRanked("topic://KEEP.selected", 7, 8, 1);
      return o.texts(o.consume("topic://KEEP.selected" + RETROACTIVE, "JMSPriority > 4"), 1);
    });
    steps.put("recovery of the last images by a wildcard", o -> {
      o.send("topic://KEEP.last.a", "a1", "a2");
      o.send("topic://KEEP.last.b", "b1");
      return new TreeSet<>(o.texts(o.consume("topic://KEEP.last.*" + RETROACTIVE), 2));
    });
    steps.put("recovery after its duration", o -> {
      o.send("topic://KEEP.timed", "old");
      Thread.sleep(4_000);
      return o.texts(o.consume("topic://KEEP.timed" + RETROACTIVE), 0);
    });
    steps.put("recovery of an expired message", o -> {
      o.send("topic://KEEP.expired", "late", NON_PERSISTENT, 4, 1_000);
      o.send("topic://KEEP.expired", "fresh");
      Thread.sleep(1_500);
      return o.texts(o.consume("topic://KEEP.expired" + RETROACTIVE), 1);
    });
    steps.put("recovery for a new durable subscription", o -> {
      o.send("topic://KEEP.durable", "1", "2", "3");
      return o.texts(o.durable("KEEP.durable" + RETROACTIVE), 2);
    });
  }

  private static void deadLetters(Map<String, Step> steps) {
    steps.put("dead letter after a rejection", o -> {
      o.send("OWN.rejected", "m", PERSISTENT, 4, 3_600_000);
      o.reject("OWN.rejected");
      return o.details(o.consume("DLQ.OWN.rejected.end"), 1);
    });
    steps.put("dead letter after an expiry", o -> {
      o.send("OWN.expired", "m", PERSISTENT, 4, 1_000);
      return o.details(o.consume("DLQ.OWN.expired.end"), 1);
    });
    steps.put("non-persistent messages are no dead letters", o -> {
      o.send("OWN.volatile", "rejected", NON_PERSISTENT, 4, 0);
      o.reject("OWN.volatile");
      return o.details(o.consume("DLQ.OWN.volatile.end"), 0);
    });
    steps.put("shared dead letter after a non-persistent expiry", o -> {
      o.send("ALL", "m", NON_PERSISTENT, 4, 1_000);
      return o.details(o.consume("DEAD"), 1);
    });
    steps.put("discarded dead letter", o -> {
      o.send("DROPPED", "m");
      o.reject("DROPPED");
      MessageConsumer dead = o.consume("ActiveMQ.DLQ", "JMSDestination = 'queue://DROPPED'");
      return List.of(o.texts(o.consume("DROPPED"), 0), o.texts(dead, 0));
    });
    steps.put("dead letter after an expiry in an offline subscription", o -> {
      o.durable("OWN.offline").close();
      o.send("topic://OWN.offline", "m", PERSISTENT, 4, 1_000);
      return o.details(o.consume("DLT.OWN.offline"), 1);
    });
    steps.put("dead letters of two durable subscriptions", o -> {
      Session failing = o.connection.createSession(true, Session.SESSION_TRANSACTED);
      MessageConsumer one = failing.createDurableSubscriber(new ActiveMQTopic("OWN.two"), "one");
      MessageConsumer two = failing.createDurableSubscriber(new ActiveMQTopic("OWN.two"), "two");
      o.send("topic://OWN.two", "m");
      o.take(one, 1);
      o.take(two, 1);
      failing.rollback();
      return o.texts(o.consume("DLT.OWN.two"), 1);
    });
    steps.put("dead letter of a non-durable subscriber", o -> {
      Session failing = o.connection.createSession(true, Session.SESSION_TRANSACTED);
      MessageConsumer subscriber = failing.createConsumer(new ActiveMQTopic("OWN.live"));
      o.send("topic://OWN.live", "m");
      o.take(subscriber, 1);
      failing.rollback();
      return o.texts(o.consume("DLT.OWN.live"), 0);
    });
  }

  private static Object idle(Observer o) throws JMSException {
    MessageConsumer queues = o.watch("Queue");
    o.session.createProducer(Observer.to("IDLE.produced"));
    o.consume("IDLE.consumed");
    o.consume("IDLE.left").close();
    List<String> removed = new ArrayList<>();
    for (int round = 0; round < 30 && removed.isEmpty(); round++) {
      for (Message message : o.take(queues, 0)) {
        DestinationInfo info = (DestinationInfo) ((ActiveMQMessage) message).getDataStructure();
        if (info.isRemoveOperation()) removed.add(info.getDestination().getPhysicalName());
      }
    }
    return "removed " + removed;
  }
}
