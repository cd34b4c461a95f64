package troika;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * A load of RocketMQ's timed messages, of which every other one is recalled. It needs the client 5.3, but is compiled
 * with 4.9, so it calls two methods by their names.
 */
@SuppressWarnings("deprecation")
public final class RecalledMessages {
  /** Longer than a restart, so that recalls wait across it. */
  private static final long DELAY_MS = 5000;
  private static final int TIMEOUT_MS = 3000;

  private final String topic;
  private final AtomicLong next = new AtomicLong(1);

  public RecalledMessages(String topic) {
    this.topic = topic;
  }

  /** Sends one message, and perhaps recalls it. */
  public void send(DefaultMQProducer producer, Lines record) throws Exception {
    long id = next.getAndIncrement();
    SendResult sent = producer.send(timed(id), TIMEOUT_MS);
    record.write("c " + id);
    if (id % 2 == 0) {
      Object handle = SendResult.class.getMethod("getRecallHandle").invoke(sent);
      record.write("u " + id);
      DefaultMQProducer.class.getMethod("recallMessage", String.class, String.class).invoke(producer, topic, handle);
      record.write("n " + id);
    }
  }

  /** Reads the whole topic when a last message, number 0, is due. Then all others are, too. */
  public void drain(DefaultMQProducer producer, DefaultMQPullConsumer consumer, Lines record) throws Exception {
    producer.send(timed(0), TIMEOUT_MS);
    for (int second = 0; second < 100 && !read(consumer).contains("d 0"); second++) Thread.sleep(1000);
    record.write(String.join("\n", read(consumer)));
  }

  private Message timed(long id) {
    Message message = new Message(topic, String.valueOf(id).getBytes(StandardCharsets.UTF_8));
    MessageAccessor.putProperty(message, "TIMER_DELAY_MS", String.valueOf(DELAY_MS));
    return message;
  }

  private List<String> read(DefaultMQPullConsumer consumer) throws Exception {
    List<String> lines = new ArrayList<>();
    for (MessageQueue queue : consumer.fetchSubscribeMessageQueues(topic)) {
      PullResult pulled = consumer.pull(queue, "*", 0, 32);
      while (pulled.getPullStatus() == PullStatus.FOUND) {
        for (MessageExt m : pulled.getMsgFoundList()) lines.add("d " + new String(m.getBody(), StandardCharsets.UTF_8));
        pulled = consumer.pull(queue, "*", pulled.getNextBeginOffset(), 32);
      }
    }
    return lines;
  }
}
