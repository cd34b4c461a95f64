package troika.cluster;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import troika.Scenario;
import troika.Timeouts;

/**
 * For each line of its input, which is a topic, it asks each of the name servers {@code hosts} for the route. It prints
 * {@code route HOST QUEUES} for those that answer, and then {@code READY}.
 */
public final class Routes {
  private Routes() {
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Timeouts.expectFaults();
      List<DefaultMQProducer> producers = new ArrayList<>();
      for (String host : s.arg("hosts").split(",")) {
        DefaultMQProducer producer = new DefaultMQProducer("routes");
        producer.setNamesrvAddr(host + ":9876");
        producer.setInstanceName(host);
        producer.setMqClientApiTimeout(Load.TIMEOUT_MS);
        producer.start();
        producers.add(producer);
      }
      System.out.println("READY");
      for (String topic = s.line(); topic != null; topic = s.line()) {
        for (DefaultMQProducer producer : producers) ask(producer, topic);
        System.out.println("READY");
      }
    });
  }

  private static void ask(DefaultMQProducer producer, String topic) {
    try {
      String queues = producer.fetchPublishMessageQueues(topic).stream()
          .map(q -> q.getBrokerName() + ":" + q.getQueueId()).sorted().collect(Collectors.joining(","));
      System.out.println("route " + producer.getInstanceName() + " " + queues);
    } catch (MQClientException failure) {
      System.out.println("no answer of " + producer.getInstanceName() + ": " + failure.getCause());
    }
  }
}
