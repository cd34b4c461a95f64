package troika.rocketmq;

import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.exception.RemotingException;
import troika.Scenario;

/** Clients that know both name servers go on at the server that took over: its routes name its own address. */
public final class Standby {
  static final int MESSAGES = 20;

  public static void main(String[] argv) {
    Scenario.run(argv, Standby::body);
  }

  static void body(Scenario s) throws Exception {
    String topic = s.name("StandbyTest");
    DefaultMQProducer p = Rocket.producer(s, "PG_standby");
    s.await("the producer finds a name server", () -> sends(p, topic));
    for (int i = 0; i < MESSAGES; i++) p.send(Rocket.message(topic, "T", "before" + i));
    Queue<MessageExt> seen = new ConcurrentLinkedQueue<>();
    s.await("the consumer finds a name server", () -> starts(s, topic, seen));
    List<String> first = Rocket.numbered("before", MESSAGES);
    s.await("everything sent before", () -> Rocket.sortedTexts(seen).containsAll(first));
    for (int i = 0; i < MESSAGES; i++) p.send(Rocket.message(topic, "T", "between" + i));

    s.killServer();

    // The client asks for new routes every 30 s, unless it is told otherwise.
    s.await("the producer goes on", () -> sends(p, topic));
    s.ok("the producer goes on");
    for (int i = 0; i < MESSAGES; i++) p.send(Rocket.message(topic, "T", "after" + i));
    List<String> expected = Rocket.numbered("after", MESSAGES);
    s.await(
        "the consumer goes on",
        () -> Rocket.sortedTexts(seen).containsAll(expected));
    s.check(
        Rocket.sortedTexts(seen).containsAll(Rocket.numbered("between", MESSAGES)),
        "what was confirmed before the kill is there");
    s.ok("the consumer goes on");
  }

  /** Clients since 5.1 try one name server a request, and the first one may be the closed one. */
  static boolean starts(Scenario s, String topic, Queue<MessageExt> seen) throws Exception {
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_standby", "one");
    c.subscribe(topic, "*");
    c.registerMessageListener(
        (MessageListenerConcurrently)
            (messages, context) -> {
              seen.addAll(messages);
              return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
    try {
      c.start();
      return true;
    } catch (MQClientException | IllegalStateException e) {
      return false;
    }
  }

  /** The same. */
  static boolean sends(DefaultMQProducer p, String topic) throws Exception {
    try {
      p.send(Rocket.message(topic, "T", "probe"));
      return true;
    } catch (MQClientException | RemotingException | IllegalStateException e) {
      return false;
    }
  }
}
