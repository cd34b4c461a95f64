package troika.rocketmq;

import java.util.Queue;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;
import troika.Certificates;
import troika.Scenario;

/**
 * RocketMQ over TLS. With the argument {@code trust=any}, the client accepts any certificate, as it does by
 * default; with {@code trust=ca} it checks the server's and shows its own.
 */
public final class Encrypted {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          RPCHook keys = null;
          // The client reads these when its first class is loaded.
          System.setProperty("tls.enable", "true");
          if (s.arg("trust").equals("ca")) {
            Certificates certificates = new Certificates(s);
            System.setProperty("tls.test.mode.enable", "false");
            System.setProperty("tls.client.authServer", "true");
            System.setProperty("tls.client.trustCertPath", certificates.file("ca.pem"));
            System.setProperty("tls.client.certPath", certificates.file("ann.pem"));
            System.setProperty("tls.client.keyPath", certificates.file("ann-key.pem"));
            keys = Access.keys("bob", "signing secret");
          }
          String topic = s.name("Encrypted");
          DefaultMQProducer producer = Access.producer(s, "encrypted", keys);
          // The client sets up TLS within its first request, whose 3 s are too few on a busy machine.
          s.await("a route over TLS", () -> hasRoute(producer));
          producer.send(Rocket.message(topic, "TagA", "small"));
          producer.send(new Message(topic, "TagA", new byte[1_000_000]));
          DefaultMQPushConsumer consumer =
              new DefaultMQPushConsumer(s.name("CG_encrypted"), keys, new AllocateMessageQueueAveragely());
          consumer.setNamesrvAddr(s.nameserver());
          consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
          consumer.subscribe(topic, "*");
          Queue<MessageExt> seen = Rocket.collect(consumer);
          consumer.start();
          s.await("both messages", () -> seen.size() >= 2);
          consumer.shutdown();
          producer.shutdown();
          s.ok("trust: " + s.arg("trust"));
        });
  }

  private static boolean hasRoute(DefaultMQProducer producer) {
    try {
      return !producer.fetchPublishMessageQueues(producer.getCreateTopicKey()).isEmpty();
    } catch (MQClientException e) {
      return false;
    }
  }
}
