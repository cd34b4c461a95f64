package troika.rocketmq;

import java.util.List;
import java.util.Queue;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import troika.Scenario;

/** The push consumer of a paused group gets nothing, while another group reads the topic. */
public final class PausedGroup {
  private static final int COUNT = 20;

  private PausedGroup() {}

  /** Runs the scenario. */
  public static void main(String[] argv) {
    Scenario.run(argv, PausedGroup::play);
  }

  private static void play(Scenario s) throws Exception {
    String topic = s.name("PausedTest");
    DefaultMQProducer producer = Rocket.producer(s, "PG_paused");
    producer.send(Rocket.message(topic, "a", "m0"));
    Queue<MessageExt> paused = read(s, "CG_paused", topic);
    Queue<MessageExt> other = read(s, "CG_other", topic);
    s.await("the first message", () -> paused.size() == 1);
    s.operate("group", "pause", s.name("CG_paused"));
    for (int i = 1; i < COUNT; i++) {
      producer.send(Rocket.message(topic, "a", "m" + i));
    }
    s.await("the other group", () -> other.size() == COUNT);
    s.equal(List.of("m0"), Rocket.sortedTexts(paused), "during the pause");
    s.operate("group", "resume", s.name("CG_paused"));
    s.await("the resumed group", () -> paused.size() >= COUNT);
    s.equal(Rocket.numbered("m", COUNT), Rocket.sortedTexts(paused), "after the pause");
    s.ok("a paused group");
  }

  private static Queue<MessageExt> read(Scenario s, String group, String topic) throws Exception {
    DefaultMQPushConsumer consumer = Rocket.consumer(s, group, group);
    consumer.subscribe(topic, "*");
    Queue<MessageExt> seen = Rocket.collect(consumer);
    consumer.start();
    return seen;
  }
}
