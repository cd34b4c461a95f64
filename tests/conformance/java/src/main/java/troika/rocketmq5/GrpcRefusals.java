package troika.rocketmq5;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;

/** The steps of {@link GrpcClient} that the server refuses, or the client because of the server's settings. */
final class GrpcRefusals {
  private GrpcRefusals() {}

  static void addTo(Map<String, GrpcClient.Step> steps) {
    steps.put("refused sends store nothing", GrpcRefusals::sends);
    steps.put("refused receives take nothing", GrpcRefusals::receives);
  }

  private static void refused(Grpc g, String what, String expected, Callable<?> call) {
    g.s.equal(expected, Grpc.refusal(call), what);
    g.s.ok(what + " => " + expected);
  }

  private static void refusedSend(Grpc g, String what, String expected, MessageBuilder message) {
    refused(g, what, expected, () -> g.producer.send(message.build()));
  }

  private static void sends(Grpc g) throws Exception {
    String topic = g.topic("RefusedSends", "NORMAL", 1);
    String delayed = g.topic("RefusedDelays", "DELAY", 1);
    refusedSend(g, "an unknown topic", "40402", Grpc.message(g.s.name("Unknown"), "x"));
    refusedSend(g, "FIFO in a normal topic", "IllegalArgumentException", Grpc.message(topic, "x").setMessageGroup("g"));
    refusedSend(g, "normal in a delay topic", "IllegalArgumentException", Grpc.message(delayed, "x"));
    refusedSend(g, "a body above 4 MiB", "IOException", Grpc.message(topic, "x").setBody(new byte[(4 << 20) + 1]));
    refusedSend(g, "a reserved property", "40007", Grpc.message(topic, "x").addProperty("UNIQ_KEY", "x"));
    refusedSend(g, "large properties", "43101", Grpc.message(topic, "x").addProperty("p", "x".repeat(40_000)));
    long inTenYears = System.currentTimeMillis() + Duration.ofDays(3650).toMillis();
    refusedSend(g, "a delay of years", "40012", Grpc.message(delayed, "x").setDeliveryTimestamp(inTenYears));
    g.send(topic, "last");
    g.s.equal(List.of("last"), g.until(g.simple(topic), "last"), "messages");
  }

  private static void receives(Grpc g) throws Exception {
    String topic = g.topic("RefusedReceives", "NORMAL", 1);
    g.send(topic, "only");
    SimpleConsumer consumer = g.simple(topic);
    refused(g, "a short invisible time", "40011", () -> consumer.receive(1, Duration.ofMillis(1)));
    refused(g, "a long invisible time", "40011", () -> consumer.receive(1, Duration.ofDays(2)));
    refused(g, "a subscription to an unknown topic", "40402",
        () -> consumer.subscribe(g.s.name("Unknown"), FilterExpression.SUB_ALL));
    consumer.subscribe(topic, new FilterExpression("n >", FilterExpressionType.SQL92));
    String malformed = Grpc.refusal(() -> consumer.receive(1, Grpc.LONG));
    g.s.check(!malformed.equals("accepted"), "malformed SQL is refused");
    g.s.ok("malformed SQL => " + malformed);
    consumer.subscribe(topic, FilterExpression.SUB_ALL);
    g.s.equal(1, g.receive(consumer, 1, Grpc.LONG).get(0).getDeliveryAttempt(), "attempt");
  }
}
