package troika.rocketmq5;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.SendReceipt;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** The steps of {@link GrpcClient} for each type of message. */
final class GrpcSending {
  private GrpcSending() {}

  static void addTo(Map<String, GrpcClient.Step> steps) {
    steps.put("without TLS", GrpcSending::plaintext);
    steps.put("many sends at once", GrpcSending::many);
    steps.put("a body of 4 MiB", GrpcSending::large);
    steps.put("delay", GrpcSending::delay);
    steps.put("recall", GrpcSending::recall);
    steps.put("transactions", GrpcSending::transactions);
    steps.put("to and from remoting", GrpcSending::remoting);
  }

  static void fields(Grpc g) throws Exception {
    String topic = g.topic("Fields", "NORMAL", 4);
    long before = System.currentTimeMillis();
    SendReceipt receipt = g.producer.send(Grpc.message(topic, "\u4f60\u597d").setTag("TagA").setKeys("k1", "k2")
        .addProperty("colour", "gr\u00fcn").addProperty("size", "3").build());
    try (SimpleConsumer consumer = g.simple(topic)) {
      MessageView got = g.receive(consumer, 1, Grpc.LONG).get(0);
      g.s.equal(receipt.getMessageId(), got.getMessageId(), "id");
      g.s.equal(topic, got.getTopic(), "topic");
      g.s.equal("\u4f60\u597d", Grpc.text(got), "body");
      g.s.equal(Optional.of("TagA"), got.getTag(), "tag");
      g.s.equal(Set.of("k1", "k2"), Set.copyOf(got.getKeys()), "keys");
      g.s.equal("gr\u00fcn", got.getProperties().get("colour"), "property");
      g.s.equal(1, got.getDeliveryAttempt(), "attempt");
      g.s.equal(Optional.empty(), got.getMessageGroup(), "message group");
      g.s.equal(Optional.empty(), got.getDeliveryTimestamp(), "delivery time");
      g.s.check(got.getBornTimestamp() >= before, "born at " + got.getBornTimestamp());
      g.s.check(!got.getBornHost().isEmpty(), "born host");
      g.s.ok("names of properties => " + new TreeSet<>(got.getProperties().keySet()));
      consumer.ack(got);
    }
  }

  private static void plaintext(Grpc g) throws Exception {
    String topic = g.topic("Plaintext", "NORMAL", 1);
    ClientConfiguration plain = Grpc.configuration(g.s).enableSsl(false).build();
    try (Producer producer = Grpc.CLIENTS.newProducerBuilder().setClientConfiguration(plain).setTopics(topic).build();
        SimpleConsumer consumer = Grpc.simple(plain, topic, FilterExpression.SUB_ALL)) {
      producer.send(Grpc.message(topic, "plain").build());
      g.s.equal(List.of("plain"), g.until(consumer, "plain"), "messages");
    }
  }

  private static void many(Grpc g) throws Exception {
    String topic = g.topic("Many", "NORMAL", 4);
    List<CompletableFuture<SendReceipt>> sends = new ArrayList<>();
    for (int n = 0; n < 100; n++) {
      sends.add(g.producer.sendAsync(Grpc.message(topic, "m" + n).build()));
    }
    Set<String> sent = new TreeSet<>();
    sends.forEach(send -> sent.add(send.join().getMessageId().toString()));
    Set<String> got = new TreeSet<>();
    g.receive(g.simple(topic), 100, Grpc.LONG).forEach(message -> got.add(message.getMessageId().toString()));
    g.s.equal(sent, got, "ids");
  }

  private static void large(Grpc g) throws Exception {
    String topic = g.topic("Large", "NORMAL", 1);
    byte[] body = new byte[4 << 20];
    new Random(1).nextBytes(body);
    g.producer.send(Grpc.message(topic, "x").setBody(body).build());
    MessageView got = g.receive(g.simple(topic), 1, Grpc.LONG).get(0);
    g.s.check(ByteBuffer.wrap(body).equals(got.getBody()), "the same body");
  }

  private static void delay(Grpc g) throws Exception {
    String topic = g.topic("Delay", "DELAY", 1);
    SimpleConsumer consumer = g.simple(topic);
    long due = System.currentTimeMillis() + 5_000;
    g.producer.send(Grpc.message(topic, "later").setDeliveryTimestamp(due).build());
    MessageView got = g.receive(consumer, 1, Grpc.LONG).get(0);
    // Apache's timer rounds down to a second.
    g.s.check(System.currentTimeMillis() >= due - 1_000, "not before its time");
    g.s.equal(Optional.of(due), got.getDeliveryTimestamp(), "delivery time");
  }

  private static void recall(Grpc g) throws Exception {
    String topic = g.topic("Recall", "DELAY", 1);
    SimpleConsumer consumer = g.simple(topic);
    long due = System.currentTimeMillis() + 18_000;
    SendReceipt recalled = g.producer.send(Grpc.message(topic, "recalled").setDeliveryTimestamp(due).build());
    g.s.equal(recalled.getMessageId(), g.producer.recallMessage(topic, recalled.getRecallHandle()).getMessageId(),
        "id of the recalled message");
    SendReceipt kept = g.producer.send(Grpc.message(topic, "kept").setDeliveryTimestamp(due + 2_000).build());
    g.s.equal(List.of("kept"), g.until(consumer, "kept"), "messages");
    g.s.ok("recall after delivery => " + Grpc.refusal(() -> g.producer.recallMessage(topic, kept.getRecallHandle())));
    g.s.ok("recall with a forged handle => " + Grpc.refusal(() -> g.producer.recallMessage(topic, "forged")));
  }

  private static void transactions(Grpc g) throws Exception {
    String topic = g.topic("Transactions", "TRANSACTION", 1);
    Set<String> checked = ConcurrentHashMap.newKeySet();
    Producer producer = Grpc.CLIENTS.newProducerBuilder().setClientConfiguration(g.configuration).setTopics(topic)
        .setTransactionChecker(message -> {
          checked.add(Grpc.text(message));
          return TransactionResolution.valueOf(message.getProperties().get("answer"));
        }).build();
    SimpleConsumer consumer = g.simple(topic);
    begin(producer, topic, "rolled back", TransactionResolution.UNKNOWN).rollback();
    begin(producer, topic, "committed", TransactionResolution.UNKNOWN).commit();
    g.s.equal(List.of("committed"), g.until(consumer, "committed"), "messages");
    begin(producer, topic, "rolled back by a check", TransactionResolution.ROLLBACK);
    begin(producer, topic, "committed by a check", TransactionResolution.COMMIT);
    g.s.await("both checks", () -> checked.containsAll(Set.of("rolled back by a check", "committed by a check")));
    // Apache's broker may check again before it has seen the answer, and then commits twice.
    g.s.equal(Set.of("committed by a check"), Set.copyOf(g.until(consumer, "committed by a check")), "messages");
    begin(producer, topic, "last", TransactionResolution.UNKNOWN).commit();
    g.s.check(!g.until(consumer, "last").contains("rolled back by a check"), "the rollback by a check");
  }

  private static Transaction begin(Producer producer, String topic, String text, TransactionResolution answer)
      throws Exception {
    Transaction transaction = producer.beginTransaction();
    producer.send(Grpc.message(topic, text).addProperty("answer", answer.name()).build(), transaction);
    return transaction;
  }

  private static void remoting(Grpc g) throws Exception {
    String topic = g.topic("Crossing", "NORMAL", 1);
    SendReceipt receipt = g.producer.send(
        Grpc.message(topic, "over gRPC").setTag("A").setKeys("k1", "k2").addProperty("p", "1").build());
    MessageExt pulled = g.pull(topic);
    g.s.equal(List.of(receipt.getMessageId().toString(), "over gRPC", "A", "k1 k2", "1"),
        List.of(pulled.getMsgId(), new String(pulled.getBody(), StandardCharsets.UTF_8), pulled.getTags(),
            pulled.getKeys(), pulled.getProperty("p")), "as pulled");

    DefaultMQProducer old = new DefaultMQProducer(g.s.name("PG_crossing"));
    old.setNamesrvAddr(g.s.nameserver());
    old.start();
    Message small = new Message(topic, "B", "k3 k4", "over remoting".getBytes(StandardCharsets.UTF_8));
    small.putUserProperty("p", "2");
    String id = old.send(small).getMsgId();
    // This client compresses a body above 4 KiB.
    String large = "compressed ".repeat(1000);
    old.send(new Message(topic, large.getBytes(StandardCharsets.UTF_8)));
    List<MessageView> got = g.receive(g.simple(topic), 3, Grpc.LONG);
    MessageView second = got.get(1);
    g.s.equal(List.of(id, "over remoting", "B", List.of("k3", "k4"), "2"),
        List.of(second.getMessageId().toString(), Grpc.text(second), second.getTag().orElseThrow(),
            List.copyOf(second.getKeys()), second.getProperties().get("p")), "as received");
    g.s.check(large.equals(Grpc.text(got.get(2))), "the compressed body");
  }
}
