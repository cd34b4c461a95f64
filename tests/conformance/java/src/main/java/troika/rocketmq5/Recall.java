package troika.rocketmq5;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.common.producer.RecallMessageHandle;
import org.apache.rocketmq.common.producer.RecallMessageHandle.HandleV1;
import troika.Scenario;

/** The recall of timed messages. With {@code kill=true} the server dies between the recall and the due time. */
@SuppressWarnings("deprecation")
public final class Recall {
  private final Scenario s;
  private final String topic;
  private final DefaultMQProducer producer;

  private Recall(Scenario s) throws Exception {
    this.s = s;
    topic = s.name("RecallTest");
    producer = new DefaultMQProducer(s.name("PG_recall"));
    producer.setNamesrvAddr(s.nameserver());
    producer.setDefaultTopicQueueNums(1);
    producer.start();
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new Recall(s).run());
  }

  private void run() throws Exception {
    s.equal(null, producer.send(message("plain")).getRecallHandle(), "the handle of a plain message");
    checkErrors();
    // On a slow machine, the time can pass before the recall. Then it is refused, and a later time is tried.
    List<String> expected = new ArrayList<>(List.of("plain"));
    SendResult kept = null;
    for (long delay = 4000; kept == null; delay *= 2) {
      long due = System.currentTimeMillis() + delay;
      Message twice = timed("recalled", due);
      SendResult sent = producer.send(twice);
      producer.send(twice);
      if (recall(sent.getRecallHandle()).equals(sent.getMsgId())) {
        kept = producer.send(timed("kept", due + 1000));
        expected.add("kept");
      } else {
        expected.addAll(List.of("recalled", "recalled"));
      }
    }
    s.ok("a recall returns the id of its message");
    if (Boolean.parseBoolean(s.arg("kill", "false"))) s.killServer();
    DefaultMQPullConsumer consumer = new DefaultMQPullConsumer(s.name("CG_recall"));
    consumer.setNamesrvAddr(s.nameserver());
    consumer.start();
    MessageQueue queue = kept.getMessageQueue();
    s.await("the message that was not recalled", () -> read(consumer, queue).contains("kept"));
    s.equal(expected, read(consumer, queue), "messages");
    s.ok("neither copy of a recalled message is delivered");
    if (kept.getRecallHandle() != null) {
      s.equal("604 recall failed, timestamp invalid", recall(kept.getRecallHandle()), "a late recall");
    }
    s.ok("a delivered message cannot be recalled");
  }

  private void checkErrors() throws Exception {
    long due = System.currentTimeMillis() / 1000 * 1000 + 3_600_500;
    SendResult sent = producer.send(timed("later", due));
    HandleV1 handle = (HandleV1) RecallMessageHandle.decodeHandle(sent.getRecallHandle());
    String broker = sent.getMessageQueue().getBrokerName();
    String time = String.valueOf(due - 499);
    s.equal(HandleV1.buildHandle(topic, broker, time, sent.getMsgId()), sent.getRecallHandle(), "the handle");
    for (int i = 0; i < 2; i++) s.equal(handle.getMessageId(), recall(sent.getRecallHandle()), "a repeated recall");
    s.equal("nothing", recall(HandleV1.buildHandle(topic, broker, time, "nothing")), "an unknown id");
    s.equal("604 recall failed, topic not match", recall(HandleV1.buildHandle("Other", broker, time, "a")), "topic");
    for (String bad : List.of("x", "1", "99999999999999")) {
      s.equal("604 recall failed, timestamp invalid", recall(HandleV1.buildHandle(topic, broker, bad, "a")), bad);
    }
    s.ok("handles and their errors");
  }

  /** The id of the message, or the error. */
  private String recall(String handle) throws Exception {
    if (handle == null) return "no handle";
    try {
      return producer.recallMessage(topic, handle);
    } catch (MQBrokerException e) {
      return e.getResponseCode() + " " + e.getErrorMessage();
    }
  }

  private Message message(String text) {
    return new Message(topic, text.getBytes(StandardCharsets.UTF_8));
  }

  private Message timed(String text, long due) {
    Message message = message(text);
    message.setDeliverTimeMs(due);
    return message;
  }

  private static List<String> read(DefaultMQPullConsumer consumer, MessageQueue queue) throws Exception {
    Thread.sleep(200);
    PullResult pulled = consumer.pull(queue, "*", 0, 32);
    List<MessageExt> found = pulled.getMsgFoundList() == null ? List.of() : pulled.getMsgFoundList();
    return found.stream().map(m -> new String(m.getBody(), StandardCharsets.UTF_8)).toList();
  }
}
