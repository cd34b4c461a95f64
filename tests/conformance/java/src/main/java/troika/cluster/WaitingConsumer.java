package troika.cluster;

import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/** An orderly push consumer with the default intervals, whose pulls wait while the leader changes. */
final class WaitingConsumer {
  private static final String TOPIC = "Orders";
  /** Less than the 30 s after which the client gives up a pull. */
  private static final long PATIENCE_MS = 25_000;

  private final DefaultMQProducer producer = new DefaultMQProducer("waking");
  /** By queue: the number of the last round that has arrived. */
  private final Map<String, Integer> rounds = new ConcurrentHashMap<>();
  private final List<MessageQueue> queues;
  private int round;

  WaitingConsumer(String nameservers) throws Exception {
    producer.setNamesrvAddr(nameservers);
    producer.start();
    queues = producer.fetchPublishMessageQueues(TOPIC);
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("waiting");
    consumer.setNamesrvAddr(nameservers);
    consumer.subscribe(TOPIC, "*");
    consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
      messages.forEach(message -> rounds.put(context.getMessageQueue().toString(), message.getFlag()));
      return ConsumeOrderlyStatus.SUCCESS;
    });
    consumer.start();
  }

  /** Sends a message to each queue, and waits for all of them. The first time may take long. */
  void wake() throws Exception {
    round++;
    for (MessageQueue queue : queues) {
      send(queue);
    }
    long end = round == 1 ? Long.MAX_VALUE : System.currentTimeMillis() + PATIENCE_MS;
    Steps.await(() -> arrived() == queues.size() || System.currentTimeMillis() > end ? 1 : 0, 1);
    if (arrived() < queues.size()) throw new IllegalStateException("a queue stands still: " + rounds);
  }

  private void send(MessageQueue queue) throws Exception {
    Message message = new Message(TOPIC, "", "", round, new byte[1], true);
    try {
      producer.send(message, queue);
    } catch (Exception e) {
      // The producer's connection may have ended with the lead.
      producer.send(message, queue);
    }
  }

  private long arrived() {
    return rounds.values().stream().filter(last -> last == round).count();
  }
}
