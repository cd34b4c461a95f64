package troika.rocketmq5;

import static troika.Timeouts.ANSWER_MS;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.FutureTask;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;
import troika.Scenario;
import troika.SoakFlow;

/** The soak's RocketMQ clients. Those for remoting live through all faults. Each topic has one queue. */
@SuppressWarnings("deprecation")
public final class RocketSoak {
  /** The shortest that a broker accepts. A message returns after it if a kill has cut off its delivery. */
  private static final Duration INVISIBLE = Duration.ofSeconds(10);

  private final DefaultMQProducer producer = new DefaultMQProducer("producers");
  private final DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("consumers");
  private final Map<String, Long> offsets = new ConcurrentHashMap<>();

  private RocketSoak(String hosts) throws Exception {
    for (ClientConfig client : List.of(producer, consumer)) {
      client.setNamesrvAddr(hosts.replace(",", ":9876;") + ":9876");
      client.setInstanceName("soak");
      client.setPollNameServerInterval(1000);
    }
    producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE);
    producer.start();
    consumer.start();
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      RocketSoak soak = new RocketSoak(s.arg("hosts"));
      SoakFlow.obey(s, Map.of(
          "remoting", new SoakFlow.Kind((flow, host) -> soak.send(flow, 0), soak::pull),
          "remoting-timer", new SoakFlow.Kind((flow, host) -> soak.send(flow, flow.lifetimeMs), soak::pull),
          "grpc", new SoakFlow.Kind(RocketSoak::sendByGrpc, RocketSoak::receiveByGrpc)));
    });
  }

  private void send(SoakFlow flow, long delayMs) throws Exception {
    flow.publish(body -> {
      Message message = new Message(flow.name, "tag", "key-" + ByteBuffer.wrap(body).getLong(), body);
      if (delayMs > 0) message.setDelayTimeMs(delayMs);
      SendResult result = producer.send(message);
      if (result.getSendStatus() != SendStatus.SEND_OK) throw new IllegalStateException(result.toString());
    });
  }

  private void pull(SoakFlow flow, String host) throws Exception {
    MessageQueue queue = consumer.fetchSubscribeMessageQueues(flow.name).iterator().next();
    flow.subscribed();
    while (flow.isPresent()) {
      PullResult result = consumer.pull(queue, "*", offsets.getOrDefault(flow.name, 0L), 32);
      offsets.put(flow.name, result.getNextBeginOffset());
      if (result.getPullStatus() == PullStatus.FOUND) result.getMsgFoundList().forEach(m -> flow.receive(m.getBody()));
      else Thread.sleep(SoakFlow.POLL_MS);
    }
  }

  private static ClientConfiguration configuration(String host) {
    return ClientConfiguration.newBuilder()
        .setEndpoints(host + ":8081")
        .setRequestTimeout(Duration.ofMillis(ANSWER_MS))
        .enableSsl(false)
        .build();
  }

  private static void sendByGrpc(SoakFlow flow, String host) throws Exception {
    Producer sender = Grpc.CLIENTS.newProducerBuilder().setClientConfiguration(configuration(host)).build();
    try {
      flow.publish(body -> sender.send(Grpc.CLIENTS.newMessageBuilder().setTopic(flow.name).setBody(body).build()));
    } finally {
      closeInBackground(sender);
    }
  }

  private static void receiveByGrpc(SoakFlow flow, String host) throws Exception {
    SimpleConsumer receiver = Grpc.simple(configuration(host), flow.name, FilterExpression.SUB_ALL);
    try {
      while (flow.isPresent()) {
        for (MessageView message : receiver.receive(16, INVISIBLE)) {
          byte[] body = new byte[message.getBody().remaining()];
          message.getBody().get(body);
          flow.receive(body);
          receiver.ack(message);
        }
        // A group gets its offset with its first receive.
        flow.subscribed();
      }
    } finally {
      closeInBackground(receiver);
    }
  }

  /** Closing a gRPC client can take two minutes if its node is down. */
  private static void closeInBackground(AutoCloseable client) {
    new Thread(new FutureTask<>(() -> {
      client.close();
      return null;
    })).start();
  }
}
