package troika.cluster;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * RocketMQ's transactional producer. The broker does not answer a decision, so after a fault it must check back. Some
 * decisions are left to that anyway. A half message that was not confirmed is rolled back.
 */
final class HalfMessages implements TransactionListener {
  private final Load load;
  private final RocketMq reader;
  private final String topic;
  private final TransactionMQProducer producer;
  private final Load.Record decisions;
  private final Map<Long, Boolean> commits = new ConcurrentHashMap<>();

  HalfMessages(Load load, RocketMq reader, String way) throws Exception {
    this.load = load;
    this.reader = reader;
    topic = "rocketmqtx-" + way;
    decisions = load.record(topic + ".published");
    producer = new TransactionMQProducer(topic);
    reader.configure(producer, topic);
    // The broker checks back only with a producer that it knows by a heartbeat.
    producer.setHeartbeatBrokerInterval(RocketMq.HEARTBEAT_MS);
    producer.setRetryTimesWhenSendFailed(0);
    producer.setDefaultTopicQueueNums(2);
    producer.setTransactionListener(this);
    producer.start();
    load.awaited(topic + ".published", this::send);
  }

  private void send(Load.Record record) throws Exception {
    while (!Load.drains()) {
      load.pause();
      producer.sendMessageInTransaction(new Message(topic, Load.text(record.next++).getBytes()), null);
    }
    RocketMq.waitFor(() -> {
      Set<Long> missing = new HashSet<>(commits.keySet());
      missing.removeIf(id -> !commits.get(id));
      for (String line : reader.readAll(topic)) missing.remove(Long.valueOf(line.split(" ")[1]));
      return missing.isEmpty();
    });
    List<String> lines = reader.readAll(topic);
    load.record(topic + ".drained").write(String.join("\n", lines));
  }

  @Override
  public LocalTransactionState executeLocalTransaction(Message m, Object argument) {
    long id = Load.id(m.getBody());
    LocalTransactionState state = decide(id, id % 5 != 0);
    return id % 7 == 0 ? LocalTransactionState.UNKNOW : state;
  }

  @Override
  public LocalTransactionState checkLocalTransaction(MessageExt m) {
    return decide(Load.id(m.getBody()), false);
  }

  /** The first decision holds. */
  private LocalTransactionState decide(long id, boolean wish) {
    if (commits.putIfAbsent(id, wish) == null) {
      try {
        decisions.write((wish ? "c " : "n ") + id);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
    return commits.get(id) ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
  }
}
