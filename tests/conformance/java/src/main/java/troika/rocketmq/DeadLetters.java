package troika.rocketmq;

import java.util.*;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import troika.Scenario;

/**
 * Each way in which a consumer gives a message up ends in %DLQ%group, after the number of attempts that the
 * consumer asked for.
 */
public final class DeadLetters {
  public static void main(String[] argv) {
    Scenario.run(argv, DeadLetters::body);
  }

  static void body(Scenario s) throws Exception {
    DefaultMQProducer p = Rocket.producer(s, "PG_dead");
    ordered(s, p, "Twice", 2);
    ordered(s, p, "Never", 0);
    concurrent(s, p, "AtOnce", 16, -1);
    concurrent(s, p, "NoRetry", 0, 0);
    p.shutdown();
  }

  static void ordered(Scenario s, DefaultMQProducer p, String name, int retries) throws Exception {
    String topic = s.name("Dead" + name);
    p.send(Rocket.message(topic, "T", "bad"));
    Queue<Integer> tries = new ConcurrentLinkedQueue<>();
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_dead" + name, name);
    c.setMaxReconsumeTimes(retries);
    c.setSuspendCurrentQueueTimeMillis(100);
    c.subscribe(topic, "*");
    c.registerMessageListener(
        (MessageListenerOrderly)
            (messages, context) -> {
              messages.forEach(m -> tries.add(m.getReconsumeTimes()));
              return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
            });
    c.start();
    MessageExt letter = letter(s, p, name);
    s.equal(topic, letter.getProperty("RETRY_TOPIC"), "the dead letter's origin");
    s.equal(java.util.stream.IntStream.rangeClosed(0, retries).boxed().toList(), List.copyOf(tries), "attempts");
    c.shutdown();
    s.ok("an ordered consumer gives up after " + retries + " retries");
  }

  static void concurrent(Scenario s, DefaultMQProducer p, String name, int retries, int level) throws Exception {
    String topic = s.name("Dead" + name);
    p.send(Rocket.message(topic, "T", "bad"));
    Queue<Integer> tries = new ConcurrentLinkedQueue<>();
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_dead" + name, name);
    c.setMaxReconsumeTimes(retries);
    c.subscribe(topic, "*");
    c.registerMessageListener(
        (MessageListenerConcurrently)
            (messages, context) -> {
              messages.forEach(m -> tries.add(m.getReconsumeTimes()));
              context.setDelayLevelWhenNextConsume(level);
              return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            });
    c.start();
    MessageExt letter = letter(s, p, name);
    s.equal(topic, letter.getProperty("RETRY_TOPIC"), "the dead letter's origin");
    s.equal(List.of(0), List.copyOf(tries), "attempts");
    c.shutdown();
    s.ok("a concurrent consumer gives up with delay level " + level + " and " + retries + " retries");
  }

  /** The one message in the dead letters of a group. */
  static MessageExt letter(Scenario s, DefaultMQProducer p, String name) throws Exception {
    String topic = "%DLQ%" + s.name("CG_dead" + name);
    // A consumer that starts before the topic exists finds it half a minute later.
    s.await(
        "the topic of the dead letters",
        () -> {
          try {
            return p.fetchPublishMessageQueues(topic).size() == 1;
          } catch (org.apache.rocketmq.client.exception.MQClientException absent) {
            return false;
          }
        });
    DefaultMQPushConsumer dead = Rocket.consumer(s, "CG_letters" + name, "letters" + name);
    dead.subscribe(topic, "*");
    Queue<MessageExt> seen = Rocket.collect(dead);
    dead.start();
    s.await("the dead letter", () -> !seen.isEmpty());
    dead.shutdown();
    s.equal(List.of("bad"), Rocket.sortedTexts(seen), "dead letters");
    return seen.peek();
  }
}
