package troika.stream;

import static com.rabbitmq.stream.OffsetSpecification.first;
import static troika.Timeouts.ANSWER_MS;

import com.rabbitmq.stream.BackOffDelayPolicy;
import com.rabbitmq.stream.ByteCapacity;
import com.rabbitmq.stream.ConsumerBuilder;
import com.rabbitmq.stream.Environment;
import com.rabbitmq.stream.EnvironmentBuilder;
import com.rabbitmq.stream.Message;
import com.rabbitmq.stream.OffsetSpecification;
import com.rabbitmq.stream.ProducerBuilder;
import com.rabbitmq.stream.StreamException;
import com.rabbitmq.stream.StreamStats;
import com.rabbitmq.stream.compression.Compression;
import com.rabbitmq.stream.sasl.DefaultSaslConfiguration;
import io.netty.handler.ssl.SslContextBuilder;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.FutureTask;
import troika.Certificates;
import troika.Scenario;

/**
 * RabbitMQ's stream client.
 *
 * <p>With {@code original=NAME}, the steps that need the harness are left out, and outcomes are printed without a
 * verdict. {@code only=TEXT} chooses steps by name. {@code user=NAME} has the password {@code sesame}.
 */
public final class StreamClient {
  private final Scenario s;
  private final Environment environment;
  /** The stream of the present step. */
  private String stream;

  private StreamClient(Scenario s) {
    this.s = s;
    environment = builder(s).build();
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new StreamClient(s).run());
  }

  static int port(Scenario s) {
    return Integer.parseInt(s.arg("stream", "5552"));
  }

  static EnvironmentBuilder builder(Scenario s) {
    String user = s.arg("user", "guest");
    BackOffDelayPolicy soon = BackOffDelayPolicy.fixed(Duration.ofMillis(300));
    return Environment.builder().rpcTimeout(Duration.ofMillis(ANSWER_MS)).host(s.host()).port(port(s))
        .username(user).password(user.equals("guest") ? user : "sesame")
        .recoveryBackOffDelayPolicy(soon).topologyUpdateBackOffDelayPolicy(soon);
  }

  private void run() throws Exception {
    step("the parts of a message", "7 text/plain {unit=C} {x-site=north} 300000", this::parts);
    step("refusals", "[8, 17, 2]", this::refusals);
    step("de-duplication", "[99, 149, 150]", this::deduplication);
    for (Compression codec : Compression.values()) {
      step("batches with " + codec, "[999, 999]", () -> batches(codec));
    }
    step("each kind of offset", "[0, 20, 7, 10, 21]", this::offsets);
    step("stored offsets", "[-1, 39, 40]", this::storedOffsets);
    step("filters", "[[1, 4], [0, 2, 3, 5]]", this::filters);
    step("a single active consumer", "[true, 10]", this::singleActive);
    step("a super stream with keys", "{-de=[0, 2], -fr=[1]}", this::keys);
    step("a super stream with a group", "[first, second, first] 60", this::group);
    step("statistics", "[0, 10, 10]", this::statistics);
    step("a forwarded port", "9", this::forwarded);
    if (s.arg("original", "").isEmpty()) {
      step("TLS", "9", () -> roundTrip(encrypted(SslContextBuilder.forClient())));
      step("a login by certificate", "9", () -> roundTrip(
          encrypted(SslContextBuilder.forClient().keyManager(new Certificates(s).keys("ann")[0]))
              .saslConfiguration(DefaultSaslConfiguration.EXTERNAL)));
      step("recovery after kill -9", "recovered", this::crash);
    }
  }

  private void step(String name, String expected, Callable<Object> body) throws Exception {
    if (!name.contains(s.arg("only", ""))) return;
    System.out.println("next: " + name);
    stream = s.name("java " + name);
    environment.streamCreator().stream(stream).maxAge(Duration.ofHours(1)).maxLengthBytes(ByteCapacity.GB(1)).create();
    String outcome = String.valueOf(body.call());
    if (s.arg("original", "").isEmpty()) s.equal(expected, outcome, name);
    s.ok(name + " => " + outcome);
  }

  private ProducerBuilder producer() {
    return environment.producerBuilder().stream(stream);
  }

  private ConsumerBuilder consumer() {
    return environment.consumerBuilder().stream(stream).offset(first());
  }

  private Object parts() throws Exception {
    try (Writer writer = new Writer(producer()); Reader reader = new Reader(consumer())) {
      writer.send(writer.message("x".repeat(300_000)).properties().messageId(7).contentType("text/plain")
          .messageBuilder().applicationProperties().entry("unit", "C").messageBuilder()
          .messageAnnotations().entry("x-site", "north").messageBuilder().build()).confirmed();
      Message message = reader.next().message();
      return message.getProperties().getMessageIdAsLong() + " " + message.getProperties().getContentType() + " "
          + message.getApplicationProperties() + " " + message.getMessageAnnotations() + " "
          + message.getBodyAsBinary().length;
    }
  }

  private Object refusals() {
    List<Runnable> attempts = List.of(
        () -> builder(s).username("bob").password("wrong").build(),
        () -> environment.streamCreator().stream(stream).maxAge(Duration.ofHours(2)).create(),
        () -> environment.deleteStream("unknown"));
    return attempts.stream().map(attempt -> {
      try {
        attempt.run();
        return 1;
      } catch (StreamException refusal) {
        return refusal.getCode();
      }
    }).toList();
  }

  private Object deduplication() throws Exception {
    new Writer(producer().name("meter")).send(0, 100).confirmed().close();
    try (Writer writer = new Writer(producer().name("meter")); Reader reader = new Reader(consumer())) {
      long before = writer.producer.getLastPublishingId();
      long after = writer.send(50, 150).confirmed().producer.getLastPublishingId();
      writer.send(149, 151).confirmed();
      return List.of(before, after, reader.expect(0, 151));
    }
  }

  private Object batches(Compression codec) throws Exception {
    new Writer(producer().subEntrySize(100).compression(codec)).send(0, 1000).confirmed().close();
    try (Reader all = new Reader(consumer());
        Reader inside = new Reader(consumer().offset(OffsetSpecification.offset(555)))) {
      return List.of(all.expect(0, 1000), inside.expect(555, 1000));
    }
  }

  private Object offsets() throws Exception {
    try (Writer writer = new Writer(producer())) {
      writer.send(0, 10).confirmed();
      Thread.sleep(20);
      long between = System.currentTimeMillis();
      Thread.sleep(20);
      writer.send(10, 20).confirmed().send(20, 21).confirmed();
      List<String> firsts = new ArrayList<>();
      for (OffsetSpecification start : List.of(first(), OffsetSpecification.last(), OffsetSpecification.offset(7),
          OffsetSpecification.timestamp(between), OffsetSpecification.next())) {
        try (Reader reader = new Reader(consumer().offset(start))) {
          if (start.equals(OffsetSpecification.next())) writer.send(21, 22).confirmed();
          firsts.add(reader.next().body());
        }
      }
      return firsts;
    }
  }

  private Object storedOffsets() throws Exception {
    new Writer(producer()).send(0, 100).confirmed().close();
    List<Object> seen = new ArrayList<>();
    try (Reader reader = new Reader(consumer().name("billing").manualTrackingStrategy().builder())) {
      seen.add(reader.storedOffset());
      reader.consumer.store(reader.expect(0, 40));
      s.await("the offset is stored", () -> reader.storedOffset() >= 0);
      seen.add(reader.storedOffset());
    }
    try (Reader reader = new Reader(consumer().name("billing"))) {
      seen.add(reader.next().body());
    }
    return seen;
  }

  private static String colour(Message message) {
    return new String[] {null, "red", "blue"}[Integer.parseInt(new Reader.Arrival("", 0, message).body()) % 3];
  }

  private Object filters() throws Exception {
    new Writer(producer().filterValue(StreamClient::colour)).send(0, 6).confirmed().close();
    try (Reader red = new Reader(consumer().filter().values("red", "green")
            .postFilter(message -> "red".equals(colour(message))).builder());
        Reader others = new Reader(consumer().filter().values("blue").matchUnfiltered()
            .postFilter(message -> !"red".equals(colour(message))).builder())) {
      return List.of(bodies(red, 2), bodies(others, 4));
    }
  }

  private static List<String> bodies(Reader reader, int count) throws Exception {
    List<String> bodies = new ArrayList<>();
    while (bodies.size() < count) bodies.add(reader.next().body());
    return bodies;
  }

  private Object singleActive() throws Exception {
    Reader active = new Reader(consumer().name("billing").singleActiveConsumer());
    try (Writer writer = new Writer(producer());
        Reader waiting = new Reader(consumer().name("billing").singleActiveConsumer())) {
      writer.send(0, 10).confirmed();
      active.expect(0, 10);
      boolean hasWaited = waiting.arrivals.isEmpty();
      // It stores its offset.
      active.close();
      writer.send(10, 11).confirmed();
      return List.of(hasWaited, waiting.next().body());
    }
  }

  private Object keys() throws Exception {
    String name = stream + " super";
    environment.streamCreator().name(name).superStream().bindingKeys("de", "fr").creator().create();
    Map<String, List<String>> found = new TreeMap<>();
    try (Writer writer = new Writer(environment.producerBuilder().superStream(name)
            .routing(message -> message.getPublishingId() % 2 == 0 ? "de" : "fr").key().producerBuilder());
        Reader reader = new Reader(environment.consumerBuilder().superStream(name).offset(first()))) {
      writer.send(0, 3).confirmed();
      for (int count = 0; count < 3; count++) {
        Reader.Arrival arrival = reader.next();
        found.computeIfAbsent(arrival.stream().replace(name, ""), any -> new ArrayList<>()).add(arrival.body());
      }
    }
    environment.deleteSuperStream(name);
    s.check(!environment.streamExists(name + "-de"), "a partition outlives its super stream");
    return found;
  }

  private Object group() throws Exception {
    String name = stream + " super";
    environment.streamCreator().name(name).superStream().partitions(3).creator().create();
    Map<String, String> owners = new ConcurrentHashMap<>();
    List<Reader> members = new ArrayList<>();
    for (String member : List.of("first", "second")) {
      members.add(new Reader(environment.consumerBuilder().superStream(name).name("billing").singleActiveConsumer()
          .noTrackingStrategy().consumerUpdateListener(update -> {
            if (update.isActive()) owners.put(update.stream(), member);
            return first();
          })));
    }
    s.await("the partitions are shared", () -> owners.size() == 3 && owners.containsValue("second"));
    new Writer(environment.producerBuilder().superStream(name).routing(message -> "" + message.getPublishingId())
        .producerBuilder()).send(0, 60).confirmed().close();
    s.await("all messages", () -> members.get(0).arrivals.size() + members.get(1).arrivals.size() >= 60);
    s.check(members.get(1).arrivals.stream().allMatch(it -> it.stream().equals(name + "-1")), "a foreign partition");
    String outcome = new TreeMap<>(owners).values() + " "
        + members.stream().flatMap(member -> member.arrivals.stream()).map(Reader.Arrival::body).distinct().count();
    members.forEach(Reader::close);
    return outcome;
  }

  private Object statistics() throws Exception {
    new Writer(producer()).send(0, 10).confirmed().send(10, 11).confirmed().close();
    StreamStats stats = environment.queryStreamStats(stream);
    return List.of(stats.firstOffset(), stats.committedChunkId(), stats.committedOffset());
  }

  private Object roundTrip(EnvironmentBuilder builder) throws Exception {
    try (Environment other = builder.build();
        Writer writer = new Writer(other.producerBuilder().stream(stream));
        Reader reader = new Reader(other.consumerBuilder().stream(stream).offset(first()))) {
      writer.send(0, 10).confirmed();
      return reader.expect(0, 10);
    }
  }

  private EnvironmentBuilder encrypted(SslContextBuilder tls) throws Exception {
    return builder(s).host("localhost").port(Integer.parseInt(s.arg("streams")))
        .tls().sslContext(tls.trustManager(new Certificates(s).trust()[0]).build()).environmentBuilder();
  }

  /** As Docker publishes a port under another number. At `localhost`, the client would ignore the server's address. */
  private Object forwarded() throws Exception {
    try (ServerSocket published = new ServerSocket(0, 9, InetAddress.getByName("127.0.0.9"))) {
      inBackground(() -> {
        while (true) {
          Socket client = published.accept();
          Socket server = new Socket(s.host(), port(s));
          inBackground(() -> copy(client, server));
          inBackground(() -> copy(server, client));
        }
      });
      return roundTrip(builder(s).host("127.0.0.9").port(published.getLocalPort()));
    }
  }

  private static long copy(Socket from, Socket to) throws IOException {
    try (to) {
      return from.getInputStream().transferTo(to.getOutputStream());
    }
  }

  private static void inBackground(Callable<Object> work) {
    new Thread(new FutureTask<>(work)).start();
  }

  private Object crash() throws Exception {
    Recovery recovery = new Recovery(s, environment, s.name("java recovery"));
    recovery.keepBusy();
    s.killServer();
    recovery.check();
    return "recovered";
  }
}
