package troika.rocketmq;

import java.util.*;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import troika.Scenario;

/** SQL92 filters of push and pull consumers: what they want, and nothing else, also while they wait. */
public final class SqlFilter {
  private static final String FILTER =
      "(TAGS is not null and TAGS in ('TagA', 'TagB')) and (a is not null and a between 0 and 3)";

  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          String topic = s.name("SqlTest");
          DefaultMQProducer p = Rocket.producer(s, "PG_sql");
          for (int i = 0; i < 12; i++) send(p, topic, i);
          push(s, p, topic);
          pull(s, p, topic);
          lite(s, topic);
          refused(s, topic);
          p.shutdown();
        });
  }

  private static void send(DefaultMQProducer p, String topic, int a) throws Exception {
    Message m = Rocket.message(topic, new String[] {"TagA", "TagB", "TagC"}[a % 3], "m" + a);
    m.putUserProperty("a", String.valueOf(a));
    p.send(m, (queues, message, arg) -> queues.get((int) arg), a % 2);
  }

  private static void push(Scenario s, DefaultMQProducer p, String topic) throws Exception {
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_sql", "one");
    c.subscribe(topic, MessageSelector.bySql(FILTER));
    Queue<MessageExt> seen = Rocket.collect(c);
    c.start();
    s.await("what was there before", () -> seen.size() >= 3);
    s.equal(List.of("m0", "m1", "m3"), Rocket.sortedTexts(seen), "filtered");
    // Sent to consumers that wait in a long poll: the first two wake nobody.
    send(p, topic, 2);
    send(p, topic, 5);
    send(p, topic, 1);
    s.await("a late one", () -> seen.size() >= 4);
    s.equal(List.of("m0", "m1", "m1", "m3"), Rocket.sortedTexts(seen), "late");
    // Another filter of the same group holds from its heartbeat on.
    c.subscribe(topic, MessageSelector.bySql("a > 100"));
    send(p, topic, 101);
    s.await("what the new filter wants", () -> seen.size() >= 5);
    s.equal("m101", Rocket.text(List.copyOf(seen).get(4)), "new filter");
    c.shutdown();
    s.ok("push consumer");
  }

  @SuppressWarnings("deprecation")
  private static void pull(Scenario s, DefaultMQProducer p, String topic) throws Exception {
    DefaultMQPullConsumer c = new DefaultMQPullConsumer(s.name("CG_sqlpull"));
    c.setNamesrvAddr(s.nameserver());
    c.start();
    MessageQueue first = c.fetchSubscribeMessageQueues(topic).iterator().next();
    // The client learns the broker's version from a heartbeat, and where it is from a pull.
    c.pull(first, "*", 0, 1);
    MQClientInstance client = c.getDefaultMQPullConsumerImpl().getRebalanceImpl().getmQClientFactory();
    s.await(
        "a heartbeat",
        () -> client.findBrokerAddressInSubscribe(first.getBrokerName(), 0, false).getBrokerVersion() > 0);
    List<String> texts = new ArrayList<>();
    for (MessageQueue queue : c.fetchSubscribeMessageQueues(topic)) {
      long next = 0;
      while (true) {
        PullResult r = c.pull(queue, MessageSelector.bySql("a >= 10.0 and a <> '101'"), next, 2);
        if (r.getPullStatus() == PullStatus.NO_NEW_MSG) break;
        next = r.getNextBeginOffset();
        if (r.getPullStatus() != PullStatus.FOUND) continue;
        for (MessageExt m : r.getMsgFoundList()) texts.add(Rocket.text(m));
      }
    }
    Collections.sort(texts);
    s.equal(List.of("m10", "m11"), texts, "pulled");
    c.shutdown();
    s.ok("pull consumer");
  }

  private static void lite(Scenario s, String topic) throws Exception {
    DefaultLitePullConsumer c = new DefaultLitePullConsumer(s.name("CG_sqllite"));
    c.setNamesrvAddr(s.nameserver());
    c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    c.subscribe(topic, MessageSelector.bySql("TAGS = 'TagC' AND a < 10"));
    c.start();
    Set<String> seen = new TreeSet<>();
    s.await(
        "three of tag C",
        () -> {
          for (MessageExt m : c.poll(500)) seen.add(Rocket.text(m));
          return seen.size() >= 3;
        });
    s.equal(Set.of("m2", "m5", "m8"), seen, "lite");
    c.shutdown();
    s.ok("lite pull consumer");
  }

  /** The client asks the broker before it starts. */
  private static void refused(Scenario s, String topic) throws Exception {
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_sqlbad", "two");
    c.subscribe(topic, MessageSelector.bySql("a > 'x'"));
    Rocket.collect(c);
    try {
      c.start();
      throw new AssertionError("a filter without sense was accepted");
    } catch (MQClientException e) {
      s.equal(23, e.getResponseCode(), "code of " + e.getMessage());
    }
    s.ok("a filter without sense is refused");
  }
}
