package troika.rocketmq5;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.ConsumeResultSuspend;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.LiteSimpleConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.SendReceipt;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;

/** The steps of {@link GrpcLite} about lite topics. The text of a message is its lite topic and a number. */
final class GrpcLiteTopics {
  private final Grpc g;
  private final String topic;

  /** A topic, and a group for its lite topics with further attributes. */
  private GrpcLiteTopics(Grpc g, String base, SubscriptionGroupConfig group, String... attributes) throws Exception {
    this.g = g;
    topic = g.topic(base, 4, Map.of("+message.type", "LITE", "+lite.topic.expiration", "1"));
    Map<String, String> all = new HashMap<>(Map.of("+lite.bind.topic", topic));
    for (String attribute : attributes) {
      all.put("+lite.sub." + attribute.split("=")[0], attribute.split("=")[1]);
    }
    group.setAttributes(all);
    g.retryTwice(topic, group);
  }

  private static GrpcLiteTopics ordered(Grpc g, String base, String... attributes) throws Exception {
    return new GrpcLiteTopics(g, base, Grpc.fifoGroup(), attributes);
  }

  static void addTo(Map<String, GrpcClient.Step> steps) {
    steps.put("a consumer gets its lite topics in order, and no others", g -> ordered(g, "LiteOrder").order());
    steps.put("shared subscribers get each message once", g -> ordered(g, "LiteShared").shared());
    steps.put("an exclusive subscriber takes a lite topic over",
        g -> ordered(g, "LiteExclusive", "model=Exclusive").exclusive());
    steps.put("a lite topic that is taken over can start again",
        g -> ordered(g, "LiteAgain", "model=Exclusive", "reset.offset.exclusive=true").again());
    steps.put("a lite topic that is left can start again",
        g -> ordered(g, "LiteLeft", "reset.offset.unsubscribe=true").left());
    steps.put("offset options", g -> ordered(g, "LiteOffsets").offsets());
    steps.put("a wildcard has all lite topics", g -> ordered(g, "LiteWildcard", "wildcard=true").wildcard());
    steps.put("a failed message of a lite topic becomes a dead letter", g -> ordered(g, "LiteDead").deadLetter());
    steps.put("suspensions do not use up the retries", g -> ordered(g, "LiteSuspended").suspended());
    steps.put("a group without order retries a lite topic",
        g -> new GrpcLiteTopics(g, "LiteUnordered", new SubscriptionGroupConfig()).unordered());
    steps.put("refusals of lite topics", g -> ordered(g, "LiteRefused", "client.quota=2").refusals());
  }

  /** A consumer, and the texts that it has got. */
  private record Reader(LitePushConsumer consumer, Queue<String> seen) implements AutoCloseable {
    List<String> of(String lite) {
      return seen.stream().filter(text -> text.startsWith(lite)).toList();
    }

    @Override
    public void close() throws IOException {
      consumer.close();
    }
  }

  private LitePushConsumer consumer(String bound, String group, MessageListener listener) throws ClientException {
    return Grpc.CLIENTS.newLitePushConsumerBuilder()
        .setClientConfiguration(g.configuration)
        .setConsumerGroup(group)
        .bindTopic(bound)
        .setConsumptionThreadCount(2)
        .setMessageListener(listener)
        .build();
  }

  private Reader reader(String... lites) throws ClientException {
    Queue<String> seen = new ConcurrentLinkedQueue<>();
    LitePushConsumer consumer = consumer(topic, Grpc.group(topic), message -> {
      String text = Grpc.text(message);
      seen.add(text.startsWith(message.getLiteTopic().orElse("?")) ? text : "wrong lite topic of " + text);
      return ConsumeResult.SUCCESS;
    });
    for (String lite : lites) {
      consumer.subscribeLite(lite);
    }
    return new Reader(consumer, seen);
  }

  private SendReceipt sendTo(String lite, String text) throws ClientException {
    return g.producer.send(Grpc.message(topic, text).setLiteTopic(lite).build());
  }

  private void send(String... texts) throws ClientException {
    for (String text : texts) {
      sendTo(text.replaceAll("\\d", ""), text);
    }
  }

  private static List<String> numbered(String lite, int count) {
    return IntStream.range(0, count).mapToObj(number -> lite + number).toList();
  }

  /** Waits for the last of these texts, and compares all of their lite topic. */
  private void expect(Reader reader, List<String> texts) throws Exception {
    String last = texts.get(texts.size() - 1);
    g.s.await(last + " of " + topic, () -> reader.seen.contains(last));
    g.s.equal(texts, reader.of(last.replaceAll("\\d", "")), "the messages of " + topic);
  }

  /** Closing a consumer waits for its acknowledgements, so the group's offset is then past {@code text}. */
  private void acknowledged(Reader reader, String text) throws Exception {
    send(text);
    g.s.await(text + " of " + topic, () -> reader.seen.contains(text));
    reader.close();
  }

  /** The first message is given back once, and holds back the second until it is acknowledged. */
  static void simple(Grpc g) throws Exception {
    GrpcLiteTopics test = ordered(g, "LiteSimple");
    test.send("other0", "a0", "a1");
    try (LiteSimpleConsumer consumer = Grpc.CLIENTS.newLiteSimpleConsumerBuilder()
        .setClientConfiguration(g.configuration)
        .setConsumerGroup(Grpc.group(test.topic))
        .bindTopic(test.topic)
        .setAwaitDuration(Duration.ofSeconds(1))
        .build()) {
      consumer.subscribeLite("a");
      List<String> seen = new ArrayList<>();
      g.s.await("three deliveries of " + test.topic, () -> {
        for (MessageView message : consumer.receive(1, Grpc.LONG)) {
          seen.add(Grpc.text(message));
          if (seen.size() == 1) {
            consumer.changeInvisibleDuration(message, Duration.ofMillis(100));
          } else {
            consumer.ack(message);
          }
        }
        return seen.size() >= 3;
      });
      g.s.equal(List.of("a0", "a0", "a1"), seen, "the messages of " + test.topic);
    }
  }

  private void order() throws Exception {
    send("a0", "other0");
    try (Reader reader = reader("a", "b", "c")) {
      for (int number = 0; number < 40; number++) {
        send("a" + (number + 1), "b" + number, "other" + number);
      }
      expect(reader, numbered("a", 41));
      expect(reader, numbered("b", 40));
      reader.consumer.unsubscribeLite("b");
      send("b40", "c0");
      expect(reader, List.of("c0"));
      g.s.equal(82, reader.seen.size(), "all messages");
      reader.consumer.subscribeLite("b");
      expect(reader, numbered("b", 41));
    }
  }

  private void shared() throws Exception {
    try (Reader one = reader("a"); Reader other = reader("a")) {
      send(numbered("a", 50).toArray(String[]::new));
      g.s.await("the last message", () -> one.seen.contains("a49") || other.seen.contains("a49"));
      List<String> all = Stream.concat(one.seen.stream(), other.seen.stream()).sorted().toList();
      g.s.equal(numbered("a", 50).stream().sorted().toList(), all, "the messages of both");
      g.s.equal(Set.of("a"), one.consumer.getLiteTopicSet(), "the first subscriber");
    }
  }

  private void exclusive() throws Exception {
    try (Reader first = reader("a", "b"); Reader second = reader("a")) {
      g.s.await("the notice", () -> first.consumer.getLiteTopicSet().equals(Set.of("b")));
      send("a0", "a1", "b0");
      expect(second, numbered("a", 2));
      expect(first, List.of("b0"));
      g.s.equal(List.of(), first.of("a"), "the messages of the first");
    }
  }

  private void again() throws Exception {
    try (Reader first = reader("a", "b"); Reader second = reader()) {
      // The second message comes only after the first is acknowledged.
      for (int count = 1; count <= 2; count++) {
        send("a" + (count - 1));
        expect(first, numbered("a", count));
      }
      second.consumer.subscribeLite("a");
      expect(second, numbered("a", 2));
    }
  }

  private void left() throws Exception {
    acknowledged(reader("a"), "a0");
    try (Reader reader = reader("a")) {
      reader.consumer.unsubscribeLite("a");
      reader.consumer.subscribeLite("a");
      send("a1");
      expect(reader, numbered("a", 2));
    }
  }

  private void offsets() throws Exception {
    List<String> lites = List.of("last", "min", "max", "offset", "tail", "time");
    try (Reader first = reader(lites.toArray(String[]::new))) {
      for (String lite : lites) {
        send(numbered(lite, 4).toArray(String[]::new));
        expect(first, numbered(lite, 4));
      }
    }
    send("last4", "max4", "tail4", "newtail0", "newtail1");
    try (Reader reader = reader()) {
      reader.consumer.subscribeLite("last", OffsetOption.LAST_OFFSET);
      reader.consumer.subscribeLite("min", OffsetOption.MIN_OFFSET);
      reader.consumer.subscribeLite("max", OffsetOption.MAX_OFFSET);
      reader.consumer.subscribeLite("offset", OffsetOption.ofOffset(2));
      reader.consumer.subscribeLite("tail", OffsetOption.ofTailN(1));
      reader.consumer.subscribeLite("newtail", OffsetOption.ofTailN(1));
      reader.consumer.subscribeLite("time", OffsetOption.ofTimestamp(1));
      send("max5", "time4");
      expect(reader, List.of("last4"));
      expect(reader, numbered("min", 4));
      expect(reader, List.of("max5"));
      expect(reader, List.of("offset2", "offset3"));
      // It counts back from the group's offset, and has no effect without one.
      expect(reader, List.of("tail3", "tail4"));
      expect(reader, numbered("newtail", 2));
      g.s.await("time4", () -> reader.seen.contains("time4"));
      g.s.ok("from a time before all messages => " + reader.of("time"));
    }
  }

  private void wildcard() throws Exception {
    try (Reader reader = reader()) {
      send("a0", "b0", "a1");
      expect(reader, numbered("a", 2));
      expect(reader, List.of("b0"));
      g.s.ok("a subscription beside a wildcard => " + refusalOfSubscription(reader, "a"));
    }
  }

  /** Consumes {@code a0} and {@code a1}, and returns the deliveries before {@code a1} with their attempts. */
  private List<String> deliveries(ConsumeResult result, int times) throws Exception {
    List<String> seen = new CopyOnWriteArrayList<>();
    try (LitePushConsumer consumer = consumer(topic, Grpc.group(topic), message -> {
      seen.add(Grpc.text(message) + ":" + message.getDeliveryAttempt());
      return Grpc.text(message).equals("a0") && seen.size() <= times ? result : ConsumeResult.SUCCESS;
    })) {
      consumer.subscribeLite("a");
      send("a0");
      g.s.await("the first delivery of " + topic, () -> !seen.isEmpty());
      send("a1");
      g.s.await("the next message of " + topic, () -> seen.stream().anyMatch(it -> it.startsWith("a1")));
      return seen.stream().takeWhile(it -> !it.startsWith("a1")).toList();
    }
  }

  private void deadLetter() throws Exception {
    g.s.equal(List.of("a0:1", "a0:2", "a0:3"), deliveries(ConsumeResult.FAILURE, 99), "the deliveries");
    g.s.equal("a", g.pull("%DLQ%" + Grpc.group(topic)).getProperty("__LITE_TOPIC"), "the dead letter");
  }

  private void suspended() throws Exception {
    List<String> seen = deliveries(ConsumeResultSuspend.of(Duration.ofMillis(300)), 4);
    g.s.equal(5, seen.size(), "the deliveries " + seen);
    g.s.ok("the attempts of four suspensions => " + seen);
  }

  private void unordered() throws Exception {
    g.s.equal(List.of("a0:1", "a0:2"), deliveries(ConsumeResult.FAILURE, 1), "the deliveries");
  }

  private static String refusalOfSubscription(Reader reader, String lite) {
    return Grpc.refusal(() -> {
      reader.consumer.subscribeLite(lite);
      return null;
    });
  }

  private void refusals() throws Exception {
    g.s.equal("40020", Grpc.refusal(() -> sendTo("a.b", "x")), "a dot");
    g.s.equal("40020", Grpc.refusal(() -> sendTo("a".repeat(65), "x")), "a long name");
    g.s.equal("accepted", Grpc.refusal(() -> sendTo("a".repeat(64), "x")), "the longest name");
    g.s.equal("IllegalArgumentException", Grpc.refusal(() -> g.producer.send(Grpc.message(topic, "x").build())),
        "no lite topic");
    try (Reader reader = reader("a")) {
      g.s.equal("40020", refusalOfSubscription(reader, "a.b"), "a subscription with a dot");
      g.s.equal("accepted", refusalOfSubscription(reader, "b"), "the last of the quota");
      g.s.equal("42902", refusalOfSubscription(reader, "c"), "beyond the quota");
    }
  }

  /** The broker must let lite topics expire after a minute. */
  static void expiry(Grpc g) throws Exception {
    GrpcLiteTopics test = ordered(g, "LiteExpiry");
    test.send("idle0", "busy0");
    for (int number = 1; number <= 13; number++) {
      // Passing time is what is tested, and reading the lite topic would not tell when it has expired.
      Thread.sleep(10_000);
      test.send("busy" + number);
      g.s.ok("the lite topic is idle");
    }
    test.send("idle1");
    try (Reader reader = test.reader("idle", "busy")) {
      test.expect(reader, List.of("idle1"));
      g.s.await("the oldest message of the busy one", () -> reader.seen.contains("busy0"));
    }
  }
}
