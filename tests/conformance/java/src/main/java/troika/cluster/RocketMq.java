package troika.cluster;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.consumer.store.OffsetStore;
import org.apache.rocketmq.client.consumer.store.ReadOffsetType;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * The RocketMQ client: synchronous sends, and a consumer that stores its offsets with an answer. Both clients live
 * through all faults, and find a node by their routes. With {@code slow_flows=true} there are also {@link HalfMessages}
 * and an {@link OrderedConsumer}.
 */
@SuppressWarnings("deprecation")
public final class RocketMq {
  static final int HEARTBEAT_MS = 2000;
  /** Several times the interval of the broker's checks, and the time-out of a pull. */
  private static final int PATIENCE_S = 180;

  private final Load load;
  private final List<String> hosts;
  private final String topic;
  private final DefaultMQProducer producer;
  private final DefaultMQPullConsumer consumer;
  private volatile boolean publishes = true;
  private OrderedConsumer ordered;

  private RocketMq(Load load, String way, List<String> hosts) throws Exception {
    this.load = load;
    this.hosts = hosts;
    topic = "rocketmq-" + way;
    producer = new DefaultMQProducer("producers-" + way);
    configure(producer, topic);
    // A retry would repeat a message that the server has stored, and RocketMQ has no flag for that.
    producer.setRetryTimesWhenSendFailed(0);
    producer.setDefaultTopicQueueNums(2);
    producer.start();
    consumer = new DefaultMQPullConsumer("consumers-" + way);
    configure(consumer, topic);
    consumer.setConsumerPullTimeoutMillis(Load.TIMEOUT_MS);
    consumer.setPersistConsumerOffsetInterval(Integer.MAX_VALUE);
    consumer.start();
  }

  public static void main(String[] argv) {
    Load.run(argv, (load, way, hosts) -> {
      RocketMq rocket = new RocketMq(load, way, hosts);
      if (load.has("slow_flows")) {
        new HalfMessages(load, rocket, way);
        rocket.ordered = new OrderedConsumer(load, rocket, rocket.topic);
      }
      load.awaited(rocket.topic + ".published", rocket::send);
      load.awaited(rocket.topic + ".consumed", rocket::consume);
    });
  }

  /** Clients of one instance share their connections and their timers. */
  void configure(ClientConfig client, String instance) {
    client.setNamesrvAddr(hosts.stream().map(host -> host + ":9876").collect(Collectors.joining(";")));
    client.setInstanceName(instance);
    client.setPollNameServerInterval(instance.equals(topic) ? 400 : 1000);
    client.setMqClientApiTimeout(Load.TIMEOUT_MS);
  }

  private void send(Load.Record record) throws Exception {
    record.write("s " + record.next);
    do {
      load.pause();
      long id = record.next++;
      SendResult r = producer.send(new Message(topic, Load.text(id).getBytes()), Load.TIMEOUT_MS);
      if (r.getSendStatus() != SendStatus.SEND_OK) throw new IllegalStateException(r.toString());
      record.write("c " + id + " " + partition(r.getMessageQueue()) + " " + r.getQueueOffset());
    } while (!Load.drains());
    publishes = false;
  }

  /** After each failure it continues at the offsets that the server has. At the end it reads the whole topic. */
  private void consume(Load.Record record) throws Exception {
    OffsetStore offsets = consumer.getDefaultMQPullConsumerImpl().getOffsetStore();
    Map<MessageQueue, Long> next = new TreeMap<>();
    for (MessageQueue q : consumer.fetchSubscribeMessageQueues(topic)) {
      long stored = offsets.readOffset(q, ReadOffsetType.READ_FROM_STORE);
      // The client would store this offset again from time to time, after newer ones.
      offsets.removeOffset(q);
      // -1 is "never stored"; other negative numbers are a failed request.
      if (stored < -1) throw new IllegalStateException("no offset of " + q);
      next.put(q, Math.max(stored, 0));
    }
    while (publishes) {
      for (Map.Entry<MessageQueue, Long> at : next.entrySet()) {
        List<String> lines = new ArrayList<>();
        if (!pull(at, lines)) continue;
        String offset = partition(at.getKey()) + " " + at.getValue();
        record.write(String.join("\n", lines) + "\nu " + offset);
        offsets.updateConsumeOffsetToBroker(at.getKey(), at.getValue(), false);
        record.write("o " + offset);
      }
      load.pause();
    }
    List<String> lines = readAll(topic);
    if (ordered != null) waitFor(() -> ordered.hasSeen(lines));
    load.record(topic + ".drained").write(String.join("\n", lines));
  }

  /** A line for each message of a topic. */
  List<String> readAll(String name) throws Exception {
    List<String> lines = new ArrayList<>();
    Map<MessageQueue, Long> next = new TreeMap<>();
    for (MessageQueue q : consumer.fetchSubscribeMessageQueues(name)) next.put(q, 0L);
    for (Map.Entry<MessageQueue, Long> at : next.entrySet()) {
      boolean hasMore = true;
      while (hasMore) hasMore = pull(at, lines);
    }
    return lines;
  }

  /** Gives up silently: the harness then finds in the records what is missing. */
  static void waitFor(Callable<Boolean> holds) throws Exception {
    for (int second = 0; second < PATIENCE_S && !holds.call(); second += 2) {
      System.out.println("ok waiting");
      Thread.sleep(2000);
    }
  }

  static String line(MessageQueue q, MessageExt m) {
    return "d " + Load.id(m.getBody()) + " " + partition(q) + " " + m.getQueueOffset();
  }

  /** The queues of broker-b are 100 and up. */
  private static int partition(MessageQueue q) {
    String broker = q.getBrokerName();
    int group = broker.matches(".*-[a-z]") ? broker.charAt(broker.length() - 1) - 'a' : 0;
    return 100 * group + q.getQueueId();
  }

  /** Adds a line for each message and advances the offset. Returns whether there was any. */
  private boolean pull(Map.Entry<MessageQueue, Long> at, List<String> lines) throws Exception {
    PullResult r = consumer.pull(at.getKey(), "*", at.getValue(), 32);
    if (r.getPullStatus() == PullStatus.NO_NEW_MSG) return false;
    if (r.getPullStatus() != PullStatus.FOUND) throw new IllegalStateException(at + ": " + r);
    for (MessageExt m : r.getMsgFoundList()) lines.add(line(at.getKey(), m));
    at.setValue(r.getNextBeginOffset());
    return true;
  }
}
