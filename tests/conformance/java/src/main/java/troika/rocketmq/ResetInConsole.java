package troika.rocketmq;

import java.util.List;
import java.util.Queue;
import java.util.stream.Stream;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import troika.Scenario;

/** A push consumer stays connected while `reset_console.js` resets its group's offsets. */
public final class ResetInConsole {
  private static final int COUNT = 20;

  private ResetInConsole() {}

  /** Runs the scenario. */
  public static void main(String[] argv) {
    Scenario.run(argv, ResetInConsole::play);
  }

  private static void play(Scenario s) throws Exception {
    String topic = s.name("ResetTest");
    DefaultMQProducer producer = Rocket.producer(s, "PG_reset");
    List<String> texts = Rocket.numbered("m", COUNT);
    for (String text : texts) {
      producer.send(Rocket.message(topic, "a", text));
    }
    DefaultMQPushConsumer consumer = Rocket.consumer(s, "CG_reset", "reset");
    consumer.subscribe(topic, "*");
    Queue<MessageExt> seen = Rocket.collect(consumer);
    consumer.start();
    s.await("the first reading", () -> seen.size() >= COUNT);
    s.equal(texts, Rocket.sortedTexts(seen), "before the reset");
    System.out.println("READY");
    s.await("the second reading", () -> seen.size() >= 2 * COUNT);
    List<String> twice = Stream.concat(texts.stream(), texts.stream()).sorted().toList();
    s.equal(twice, Rocket.sortedTexts(seen), "after the reset");
    s.ok("a reset under a connected consumer");
  }
}
