package troika.rocketmq;

import static troika.Timeouts.ANSWER_MS;

import java.util.List;
import java.util.Queue;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.store.OffsetStore;
import org.apache.rocketmq.client.consumer.store.ReadOffsetType;
import org.apache.rocketmq.client.consumer.store.RemoteBrokerOffsetStore;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import troika.Scenario;

/** A group goes on where it stopped: over its own restart and over a SIGKILL of the server. */
public final class Offsets {
  public static void main(String[] argv) {
    Scenario.run(argv, Offsets::body);
  }

  static void body(Scenario s) throws Exception {
    String topic = s.name("OffsetsTest");
    DefaultMQProducer p = Rocket.producer(s, "PG_offsets");
    for (int i = 0; i < 10; i++) p.send(Rocket.message(topic, "T", "a" + i));
    s.equal(Rocket.numbered("a", 10), round(s, topic, "one", "a", 10), "first round");
    for (int i = 0; i < 10; i++) p.send(Rocket.message(topic, "T", "b" + i));
    s.equal(Rocket.numbered("b", 10), round(s, topic, "two", "b", 10), "after a restart of the consumer");
    s.ok("offsets survive the consumer");
    for (int i = 0; i < 10; i++) p.send(Rocket.message(topic, "T", "c" + i));
    s.killServer();
    List<String> third = round(s, topic, "three", "c", 10);
    s.check(third.containsAll(Rocket.numbered("c", 10)), "after a kill of the server only " + third);
    // The client sends its last offsets without asking for an answer, so the kill may take those of the second round.
    s.check(third.stream().noneMatch(t -> t.startsWith("a")), "the first round came again: " + third);
    s.await(
        "the producer goes on",
        () -> {
          try {
            p.send(Rocket.message(topic, "T", "d0"));
            return true;
          } catch (Exception e) {
            return false;
          }
        });
    s.check(round(s, topic, "four", "d", 1).contains("d0"), "after the kill");
    p.shutdown();
    s.ok("offsets and messages survive the server");
    newGroup(s);
  }

  /** If the broker answered "no offset" for an empty queue, the client would begin at whatever end it finds later. */
  static void newGroup(Scenario s) throws Exception {
    String topic = s.name("OffsetsEmpty");
    DefaultMQProducer p = Rocket.producer(s, "PG_empty");
    MessageQueue used = p.send(Rocket.message(topic, "T", "creates the topic")).getMessageQueue();
    List<MessageQueue> empty = p.fetchPublishMessageQueues(topic).stream().filter(q -> !q.equals(used)).toList();
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_empty", "new");
    c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_LAST_OFFSET);
    c.subscribe(topic, "*");
    Queue<MessageExt> seen = Rocket.collect(c);
    c.start();
    p.send(Rocket.message(topic, "T", "just after the start"), empty.get(0));
    // The consumer may have asked before or after that send. This asks for a group that has never stored an offset.
    OffsetStore offsets =
        new RemoteBrokerOffsetStore(MQClientManager.getInstance().getOrCreateMQClientInstance(c), s.name("CG_never"));
    s.equal(0L, offsets.readOffset(empty.get(1), ReadOffsetType.READ_FROM_STORE), "the offset in an empty queue");
    s.await("the message sent after the start", () -> Rocket.sortedTexts(seen).contains("just after the start"));
    c.shutdown();
    p.shutdown();
    s.ok("a new group begins at 0 in an empty queue, and gets a message sent just after its start");
  }

  static List<String> round(Scenario s, String topic, String instance, String prefix, int count) throws Exception {
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_offsets", instance);
    // The offsets that it stores at its end then cover all messages that the listener has got.
    c.setAwaitTerminationMillisWhenShutdown(ANSWER_MS);
    c.subscribe(topic, "*");
    Queue<MessageExt> seen = Rocket.collect(c);
    c.start();
    s.await(count + " messages", () -> Rocket.sortedTexts(seen).containsAll(Rocket.numbered(prefix, count)));
    Thread.sleep(300);
    c.shutdown();
    return Rocket.sortedTexts(seen);
  }
}
