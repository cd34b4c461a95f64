package troika.cluster;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import troika.Timeouts;

/**
 * RocketMQ's tool and clients at two broker groups. The steps are {@code mqadmin WORDS}, {@code start NAMESERVERS},
 * {@code sends}, {@code ordered} and {@code check}; and for a {@link WaitingConsumer}, {@code wait NAMESERVERS} and
 * {@code wake}.
 */
public final class BrokerGroups implements Steps.Step {
  private static final String TOPIC = "Orders";
  private static final int QUEUES = 8;
  /** More than the queues of one broker group, so that some of these sends are first tried at each master. */
  private static final int SENDS_IN_A_ROW = 2 * QUEUES;

  private final AtomicLong sentInARow = new AtomicLong();
  private final AtomicLong failedSends = new AtomicLong();
  private final Set<String> confirmedTexts = ConcurrentHashMap.newKeySet();
  private final Set<String> consumed = ConcurrentHashMap.newKeySet();
  /** By queue: the number of the next ordered message. */
  private final AtomicLongArray sent = new AtomicLongArray(QUEUES);
  private final AtomicLongArray expected = new AtomicLongArray(QUEUES);
  private final Queue<String> faults = new ConcurrentLinkedQueue<>();
  private WaitingConsumer waiting;

  public static void main(String[] argv) {
    Steps.serve(new BrokerGroups());
  }

  @Override
  public void run(String[] words) throws Exception {
    switch (words[0]) {
      case "mqadmin" -> Mqadmin.run(Arrays.copyOfRange(words, 1, words.length));
      case "start" -> start(words[1]);
      case "wait" -> waiting = new WaitingConsumer(words[1]);
      case "wake" -> waiting.wake();
      case "sends" -> {
        sentInARow.set(0);
        Steps.await(sentInARow::get, SENDS_IN_A_ROW);
        System.out.println(failedSends.getAndSet(0));
      }
      case "ordered" -> {
        // All goals are fixed first, or the waits for the queues would add up.
        long[] goals = new long[QUEUES];
        Arrays.setAll(goals, queue -> sent.get(queue) + 2);
        for (int queue = 0; queue < QUEUES; queue++) {
          int at = queue;
          Steps.await(() -> faults.isEmpty() ? expected.get(at) : Long.MAX_VALUE, goals[at]);
        }
        if (!faults.isEmpty()) throw new IllegalStateException(faults.toString());
      }
      case "check" -> {
        Set<String> confirmed = Set.copyOf(confirmedTexts);
        Steps.await(() -> consumed.containsAll(confirmed) ? 1 : 0, 1);
      }
      default -> throw new IllegalArgumentException(words[0]);
    }
  }

  private void start(String nameservers) throws Exception {
    Timeouts.expectFaults();
    // It never gets a second route, so only its own retries take it to the other group.
    DefaultMQProducer plain = configured(new DefaultMQProducer("plain"), "plain", nameservers, Integer.MAX_VALUE);
    plain.start();
    // This topic is created from the template.
    plain.send(new Message("Created", "first".getBytes(StandardCharsets.UTF_8)));
    DefaultMQProducer ordered = configured(new DefaultMQProducer("ordered"), "ordered", nameservers, 1000);
    ordered.start();
    List<MessageQueue> queues = ordered.fetchPublishMessageQueues(TOPIC);
    if (queues.size() != QUEUES) throw new IllegalStateException(queues.toString());
    DefaultMQPushConsumer consumer = configured(new DefaultMQPushConsumer("shop"), "shop", nameservers, 1000);
    consumer.setPersistConsumerOffsetInterval(1000);
    consumer.subscribe(TOPIC, "*");
    consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
      messages.forEach(this::consume);
      return ConsumeOrderlyStatus.SUCCESS;
    });
    consumer.start();
    AtomicLong turn = new AtomicLong();
    Steps.repeat(() -> sendPlain(plain, "plain-" + turn.incrementAndGet()));
    AtomicLong next = new AtomicLong();
    Steps.repeat(() -> sendOrdered(ordered, queues, (int) (next.getAndIncrement() % QUEUES)));
  }

  private static <C extends ClientConfig> C configured(C client, String name, String nameservers, int intervalMs) {
    client.setNamesrvAddr(nameservers);
    client.setInstanceName(name);
    client.setPollNameServerInterval(intervalMs);
    client.setHeartbeatBrokerInterval(1000);
    return client;
  }

  private static Message message(String text) {
    return new Message(TOPIC, "", text, text.getBytes(StandardCharsets.UTF_8));
  }

  private void sendPlain(DefaultMQProducer producer, String text) {
    try {
      if (producer.send(message(text)).getSendStatus() != SendStatus.SEND_OK) faults.add(text + " is not stored");
      confirmedTexts.add(text);
      sentInARow.incrementAndGet();
    } catch (Exception e) {
      failedSends.incrementAndGet();
      sentInARow.set(0);
    }
  }

  private void sendOrdered(DefaultMQProducer producer, List<MessageQueue> queues, int queue) {
    try {
      producer.send(message(queue + "-" + sent.get(queue)), queues.get(queue));
      sent.incrementAndGet(queue);
    } catch (Exception e) {
      // The same message is sent again at this queue's next turn.
      return;
    }
  }

  /** A message may come again, but none before an earlier one of its queue. */
  private void consume(MessageExt message) {
    String text = new String(message.getBody(), StandardCharsets.UTF_8);
    String[] parts = text.split("-");
    if (parts[0].equals("plain")) {
      consumed.add(text);
      return;
    }
    int queue = Integer.parseInt(parts[0]);
    long number = Long.parseLong(parts[1]);
    if (number > expected.get(queue)) faults.add(text + " came before " + expected.get(queue));
    expected.compareAndSet(queue, number, number + 1);
  }
}
