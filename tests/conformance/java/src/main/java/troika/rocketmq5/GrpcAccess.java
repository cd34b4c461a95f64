package troika.rocketmq5;

import java.util.ArrayList;
import java.util.List;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientConfigurationBuilder;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import troika.Scenario;

/** The Java client for gRPC with the right keys, with wrong ones and without, at a server that needs them. */
public final class GrpcAccess {
  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      String topic = s.name("GrpcAccess");
      createTopic(s, topic);
      ClientConfigurationBuilder wrong = keys(s, "ann", "another secret");
      refused(s, "a wrong secret key", wrong, topic);
      refused(s, "a wrong secret key without TLS", wrong.enableSsl(false), topic);
      refused(s, "an unknown access key", keys(s, "nobody", "signing secret"), topic);
      refused(s, "no keys", Grpc.configuration(s), topic);

      ClientConfigurationBuilder right = keys(s, "ann", "signing secret");
      send(right.build(), topic, "with TLS");
      send(right.enableSsl(false).build(), topic, "without TLS");
      SimpleConsumer consumer = Grpc.simple(right.enableSsl(true).build(), topic, FilterExpression.SUB_ALL);
      List<String> got = new ArrayList<>();
      s.await("three messages", () -> {
        for (MessageView message : consumer.receive(16, Grpc.LONG)) {
          got.add(Grpc.text(message));
          consumer.ack(message);
        }
        return got.size() >= 3;
      });
      s.equal(List.of("first", "with TLS", "without TLS"), got, "messages");
      s.ok("the right keys");
    });
  }

  /** A send over gRPC creates no topic. */
  private static void createTopic(Scenario s, String topic) throws Exception {
    AclClientRPCHook keys = new AclClientRPCHook(new SessionCredentials("ann", "signing secret"));
    DefaultMQProducer producer = new DefaultMQProducer(s.name("PG_access"), keys);
    producer.setNamesrvAddr(s.nameserver());
    producer.setDefaultTopicQueueNums(1);
    producer.start();
    producer.send(new Message(topic, "first".getBytes()));
    s.await("the route", () -> Grpc.refusal(() -> producer.fetchPublishMessageQueues(topic)).equals("accepted"));
  }

  private static ClientConfigurationBuilder keys(Scenario s, String access, String secret) {
    return Grpc.configuration(s).setCredentialProvider(new StaticSessionCredentialsProvider(access, secret));
  }

  private static Object send(ClientConfiguration configuration, String topic, String text) throws Exception {
    try (Producer producer = Grpc.CLIENTS.newProducerBuilder().setClientConfiguration(configuration).build()) {
      return producer.send(Grpc.message(topic, text).build());
    }
  }

  private static void refused(Scenario s, String what, ClientConfigurationBuilder keys, String topic) {
    s.equal("40100", Grpc.refusal(() -> send(keys.build(), topic, what)), what);
    s.ok(what);
  }
}
