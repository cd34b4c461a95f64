package troika.cluster;

import java.util.List;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import troika.RecalledMessages;

/** RocketMQ's timed messages and their recalls. They have no consumer until the end. */
@SuppressWarnings("deprecation")
public final class Recalls {
  private Recalls() {}

  public static void main(String[] argv) {
    Load.run(argv, Recalls::start);
  }

  private static void start(Load load, String way, List<String> hosts) throws Exception {
    String topic = "recalls-" + way;
    DefaultMQProducer producer = new DefaultMQProducer(topic);
    DefaultMQPullConsumer consumer = new DefaultMQPullConsumer(topic);
    for (ClientConfig client : List.of(producer, consumer)) {
      client.setNamesrvAddr(hosts.stream().map(host -> host + ":9876").collect(Collectors.joining(";")));
      client.setInstanceName(topic);
      client.setPollNameServerInterval(400);
      client.setMqClientApiTimeout(Load.TIMEOUT_MS);
    }
    producer.setRetryTimesWhenSendFailed(0);
    producer.setDefaultTopicQueueNums(2);
    producer.start();
    consumer.start();
    RecalledMessages messages = new RecalledMessages(topic);
    load.awaited(topic + ".published", record -> {
      while (!Load.drains()) {
        load.pause();
        messages.send(producer, record);
      }
      messages.drain(producer, consumer, load.record(topic + ".drained"));
    });
  }
}
