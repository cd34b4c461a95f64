package troika.cluster;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyContext;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;

/** RocketMQ's push consumer with locks on its queues. It can stall for half a minute, so only the end waits for it. */
final class OrderedConsumer implements MessageListenerOrderly {
  private final Set<String> seen = ConcurrentHashMap.newKeySet();
  private final Load.Record record;

  OrderedConsumer(Load load, RocketMq reader, String topic) throws IOException {
    record = load.record(topic + ".ordered");
    load.awaited(topic + ".ordered", unused -> {
      // It fails until the topic exists.
      reader.readAll(topic);
      DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("ordered-" + topic);
      reader.configure(consumer, "ordered-" + topic);
      consumer.setHeartbeatBrokerInterval(RocketMq.HEARTBEAT_MS);
      consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
      consumer.subscribe(topic, "*");
      consumer.registerMessageListener(this);
      try {
        consumer.start();
      } catch (Exception failure) {
        consumer.shutdown();
        throw failure;
      }
    });
  }

  @Override
  public ConsumeOrderlyStatus consumeMessage(List<MessageExt> messages, ConsumeOrderlyContext context) {
    try {
      for (MessageExt m : messages) {
        String line = RocketMq.line(context.getMessageQueue(), m);
        record.write(line);
        seen.add(line);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return ConsumeOrderlyStatus.SUCCESS;
  }

  boolean hasSeen(List<String> lines) {
    return seen.containsAll(lines);
  }
}
