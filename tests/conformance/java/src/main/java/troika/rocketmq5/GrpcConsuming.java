package troika.rocketmq5;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;

/** The steps of {@link GrpcClient} for {@code SimpleConsumer} and {@code PushConsumer}. */
final class GrpcConsuming {
  private GrpcConsuming() {}

  static void addTo(Map<String, GrpcClient.Step> steps) {
    steps.put("simple: only what is not acknowledged returns", GrpcConsuming::redelivery);
    steps.put("simple: a shorter and a longer invisible time", GrpcConsuming::invisibleTime);
    steps.put("simple: a long poll", GrpcConsuming::longPoll);
    steps.put("simple: FIFO", GrpcConsuming::simpleFifo);
    steps.put("simple: tags", GrpcConsuming::tags);
    steps.put("simple: SQL", GrpcConsuming::sql);
    steps.put("push: retries and dead letters", GrpcConsuming::retries);
    steps.put("push: FIFO", GrpcConsuming::pushFifo);
  }

  private static String attempt(MessageView message) {
    return Grpc.text(message) + " " + message.getDeliveryAttempt();
  }

  private static void redelivery(Grpc g) throws Exception {
    String topic = g.topic("Redelivery", "NORMAL", 1);
    g.send(topic, "acknowledged", "left");
    SimpleConsumer consumer = g.simple(topic);
    long before = System.currentTimeMillis();
    Duration invisible = Duration.ofSeconds(15);
    consumer.ack(g.receive(consumer, 1, invisible).get(0));
    MessageView left = g.receive(consumer, 1, invisible).get(0);
    MessageView again = g.receive(consumer, 1, Grpc.LONG).get(0);
    g.s.equal("left 2", attempt(again), "the redelivery");
    g.s.check(System.currentTimeMillis() - before >= invisible.toMillis() - 1_000, "not before its time");
    g.s.equal(List.of(left.getMessageId(), topic), List.of(again.getMessageId(), again.getTopic()), "id and topic");
    g.s.ok("ack with an expired receipt => " + Grpc.refusal(() -> consumer.ackAsync(left).get()));
    consumer.ack(again);
    g.s.ok("a second ack => " + Grpc.refusal(() -> consumer.ackAsync(again).get()));
    g.send(topic, "last");
    g.s.equal(List.of("last"), g.until(consumer, "last"), "later messages");
  }

  private static void invisibleTime(Grpc g) throws Exception {
    String topic = g.topic("Invisible", "NORMAL", 1);
    g.send(topic, "longer", "shorter");
    SimpleConsumer consumer = g.simple(topic);
    MessageView longer = g.receive(consumer, 1, Duration.ofSeconds(15)).get(0);
    consumer.changeInvisibleDuration(longer, Grpc.LONG);
    consumer.changeInvisibleDuration(g.receive(consumer, 1, Grpc.LONG).get(0), Duration.ofSeconds(17));
    g.s.equal("shorter 2", attempt(g.receive(consumer, 1, Grpc.LONG).get(0)), "the redelivery");
    // With the receipt that the change has returned.
    consumer.ack(longer);
  }

  private static void longPoll(Grpc g) throws Exception {
    String topic = g.topic("LongPoll", "NORMAL", 4);
    SimpleConsumer consumer = g.simple(topic);
    long before = System.currentTimeMillis();
    g.s.equal(List.of(), consumer.receive(1, Grpc.LONG), "messages of an empty topic");
    g.s.check(System.currentTimeMillis() - before >= 3_000, "the server holds the request");
    CompletableFuture<List<MessageView>> held = consumer.receiveAsync(1, Grpc.LONG);
    g.send(topic, "awaited");
    // On a busy machine, the send can outlast the poll.
    List<MessageView> got = held.get().isEmpty() ? g.receive(consumer, 1, Grpc.LONG) : held.get();
    g.s.equal("awaited 1", attempt(got.get(0)), "the message");
  }

  private static void simpleFifo(Grpc g) throws Exception {
    String topic = g.topic("SimpleFifo", "FIFO", 1);
    g.retryTwice(topic, Grpc.fifoGroup());
    for (String text : List.of("first", "second", "third")) {
      g.producer.send(Grpc.message(topic, text).setMessageGroup("order").build());
    }
    SimpleConsumer consumer = g.simple(topic);
    MessageView first = g.receive(consumer, 1, Grpc.LONG).get(0);
    g.s.equal(Optional.of("order"), first.getMessageGroup(), "message group");
    g.s.equal(List.of(), consumer.receive(1, Grpc.LONG), "messages behind one that is not acknowledged");
    consumer.changeInvisibleDuration(first, Duration.ofSeconds(1));
    MessageView again = g.receive(consumer, 1, Grpc.LONG).get(0);
    g.s.equal("first 2", attempt(again), "the redelivery");
    consumer.ack(again);
    g.s.equal(List.of("second", "third"), g.until(consumer, "third"), "the others");
  }

  private static void tags(Grpc g) throws Exception {
    String topic = g.topic("Tags", "NORMAL", 1);
    // "Aa" and "BB" have the same hash code.
    for (String tag : List.of("Aa", "BB", "other", "last")) {
      g.send(topic, "no tag");
      g.producer.send(Grpc.message(topic, tag).setTag(tag).build());
    }
    SimpleConsumer consumer = Grpc.simple(g.configuration, topic, new FilterExpression("Aa || last"));
    g.s.equal(List.of("Aa", "last"), g.until(consumer, "last"), "messages");
  }

  private static void sql(Grpc g) throws Exception {
    String topic = g.topic("Sql", "NORMAL", 1);
    for (int n = 0; n < 8; n++) {
      g.producer.send(Grpc.message(topic, "m" + n).setTag(n % 2 == 0 ? "even" : "odd").addProperty("n", "" + n)
          .build());
    }
    FilterExpression filter = new FilterExpression("n > 2 AND TAGS = 'odd'", FilterExpressionType.SQL92);
    g.s.equal(List.of("m3", "m5", "m7"), g.until(Grpc.simple(g.configuration, topic, filter), "m7"), "messages");
  }

  private static void retries(Grpc g) throws Exception {
    String topic = g.topic("Retries", "NORMAL", 2);
    g.retryTwice(topic, new SubscriptionGroupConfig());
    g.send(topic, "good", "once", "bad");
    List<String> seen = new CopyOnWriteArrayList<>();
    g.push(topic, message -> {
      seen.add(attempt(message));
      boolean fails = attempt(message).startsWith("bad") || attempt(message).equals("once 1");
      return fails ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
    });
    g.s.await("six attempts", () -> seen.size() >= 6);
    deadLetter(g, topic, "bad");
    g.s.equal(List.of("bad 1", "bad 2", "bad 3", "good 1", "once 1", "once 2"), seen.stream().sorted().toList(),
        "attempts");
  }

  private static void pushFifo(Grpc g) throws Exception {
    String topic = g.topic("PushFifo", "FIFO", 4);
    g.retryTwice(topic, Grpc.fifoGroup());
    for (int n = 0; n < 5; n++) {
      for (String key : List.of("a", "b", "c")) {
        g.producer.send(Grpc.message(topic, key + n).setMessageGroup(key).build());
      }
    }
    List<String> seen = new CopyOnWriteArrayList<>();
    g.push(topic, message -> {
      seen.add(Grpc.text(message));
      return Grpc.text(message).equals("a1") ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
    });
    g.s.await("all attempts", () -> seen.size() >= 17);
    for (String key : List.of("a", "b", "c")) {
      List<String> expected = key.equals("a") ? List.of("a0", "a1", "a1", "a1", "a2", "a3", "a4")
          : IntStream.range(0, 5).mapToObj(n -> key + n).toList();
      g.s.equal(expected, seen.stream().filter(text -> text.startsWith(key)).toList(), "the order of " + key);
    }
    deadLetter(g, topic, "a1");
  }

  private static void deadLetter(Grpc g, String topic, String text) throws Exception {
    MessageExt dead = g.pull("%DLQ%" + Grpc.group(topic));
    g.s.equal(text, new String(dead.getBody(), StandardCharsets.UTF_8), "the dead letter");
    // Apache names the retry topic, which has the topic at its end.
    g.s.check(dead.getProperty("RETRY_TOPIC").endsWith(topic), "its topic: " + dead.getProperty("RETRY_TOPIC"));
  }
}
