package troika.rocketmq5;

import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.consumer.AckStatus;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import troika.Scenario;
import troika.Timeouts;
import troika.neverlose.Record;

/**
 * The load of POP for kill rounds: one topic without order, and one queue in order. The consumers let some messages
 * expire, and change the invisible time of others.
 */
public final class PopLoad {
  private static final long TIMEOUT_MS = 3000;
  private static final long INVISIBLE_MS = 2000;

  private PopLoad() {}

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Timeouts.expectFaults();
      String nameservers = s.arg("nameservers", s.nameserver());
      Map<String, Record.Role> publishers = new HashMap<>();
      Map<String, Record.Role> consumers = new HashMap<>();
      for (String flow : List.of("pop", "popfifo")) {
        AtomicLong next = new AtomicLong(1);
        boolean isOrdered = flow.equals("popfifo");
        String topic = s.name("NeverLose_" + flow);
        // The clients outlive the failures: to start one takes longer than a round.
        DefaultMQProducer producer = new DefaultMQProducer("PG_" + topic);
        producer.setNamesrvAddr(nameservers);
        producer.setPollNameServerInterval(500);
        if (!Record.drains(s)) producer.start();
        publishers.put(flow + ".published", record -> send(producer, topic, isOrdered, next, record));
        PopClient client = new PopClient(nameservers, "CG_" + topic, TIMEOUT_MS);
        consumers.put(flow + ".consumed", record -> {
          client.locate();
          record.write("s");
          while (!Record.stopped() && !(Record.drains(s) && client.lag(topic) == 0)) {
            consume(client, topic, isOrdered, record);
          }
        });
      }
      Record.roles(s, publishers, consumers);
    });
  }

  private static void send(DefaultMQProducer producer, String topic, boolean isOrdered, AtomicLong next, Record record)
      throws Exception {
    record.write("s " + next.get());
    while (!Record.stopped()) {
      long id = next.getAndIncrement();
      Message message = new Message(topic, String.valueOf(id).getBytes(StandardCharsets.UTF_8));
      // With a selector, the client never repeats a send.
      int queue = isOrdered ? 0 : (int) (id % 4);
      producer.send(message, (queues, sent, argument) -> queues.get(queue), null, TIMEOUT_MS);
      record.write("c " + id);
      Thread.sleep(5);
    }
  }

  private static void consume(PopClient client, String topic, boolean isOrdered, Record record) throws Exception {
    long began = System.nanoTime();
    List<MessageExt> messages = client.pop(topic, header -> {
      header.setOrder(isOrdered);
      header.setInvisibleTime(INVISIBLE_MS);
      header.setPollTime(200);
    });
    for (MessageExt message : messages) {
      record.write("d " + PopClient.text(message) + " " + Math.min(message.getReconsumeTimes(), 1));
    }
    int acknowledged = 0;
    for (MessageExt message : messages) {
      long id = Long.parseLong(PopClient.text(message));
      if (id % (isOrdered ? 997 : 50) == 0 && message.getReconsumeTimes() == 0) continue;
      String handle = PopClient.handle(message);
      if (id % 7 == 0) {
        var changed = client.changeInvisibleTime(topic, handle, INVISIBLE_MS);
        if (changed.getStatus() != AckStatus.OK) continue;
        handle = changed.getExtraInfo();
      }
      boolean isAnswered = client.ack(topic, handle).getStatus() == AckStatus.OK;
      // After the expiry, the same answer can mean that the handle is stale.
      if (!isAnswered || System.nanoTime() - began >= INVISIBLE_MS * 1_000_000 / 2) continue;
      // An ordered message comes again with an earlier one.
      if (isOrdered && messages.indexOf(message) > acknowledged) continue;
      acknowledged++;
      record.write("a " + id);
    }
  }
}
