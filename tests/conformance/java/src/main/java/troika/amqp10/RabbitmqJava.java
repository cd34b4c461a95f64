package troika.amqp10;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static troika.Timeouts.ANSWER_MS;
import static troika.amqp10.Amqp10Timeouts.ANSWER;
import static troika.amqp10.Amqp10Timeouts.patientRabbitmq;
import static troika.amqp10.Steps.attempt;
import static troika.amqp10.Steps.words;

import com.rabbitmq.client.amqp.BackOffDelayPolicy;
import com.rabbitmq.client.amqp.Connection;
import com.rabbitmq.client.amqp.ConnectionBuilder;
import com.rabbitmq.client.amqp.Consumer;
import com.rabbitmq.client.amqp.ConsumerBuilder;
import com.rabbitmq.client.amqp.ConsumerBuilder.StreamOffsetSpecification;
import com.rabbitmq.client.amqp.Environment;
import com.rabbitmq.client.amqp.Management;
import com.rabbitmq.client.amqp.Management.QueueType;
import com.rabbitmq.client.amqp.Message;
import com.rabbitmq.client.amqp.Publisher;
import com.rabbitmq.client.amqp.Requester;
import com.rabbitmq.client.amqp.Resource;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.UnaryOperator;
import troika.Scenario;

/** RabbitMQ's Java client for AMQP 1.0: management, outcomes, streams, request and reply, and recovery. */
public final class RabbitmqJava {
  private record Delivery(Consumer.Context context, Message message) {}

  /** A consumer, and what it has received. */
  private record Inbox(Consumer consumer, BlockingQueue<Delivery> deliveries) {
    static Inbox of(ConsumerBuilder builder) {
      BlockingQueue<Delivery> deliveries = new LinkedBlockingQueue<>();
      builder.messageHandler((context, message) -> deliveries.add(new Delivery(context, message)));
      return new Inbox(builder.build(), deliveries);
    }

    Delivery next() throws InterruptedException {
      return awaited(deliveries);
    }

    List<String> take(int count) throws InterruptedException {
      List<String> texts = new ArrayList<>();
      while (texts.size() < count) {
        Delivery delivery = next();
        texts.add(text(delivery.message));
        delivery.context.accept();
      }
      return texts;
    }
  }

  private final Scenario s;
  private final Environment environment = new AmqpEnvironmentBuilder().build();

  private RabbitmqJava(Scenario s) {
    this.s = s;
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new RabbitmqJava(s).run());
  }

  private void run() throws Exception {
    Steps<Connection> steps = new Steps<>(s, () -> builder().build());
    steps.compared("management", "QUORUM true 60000 AmqpException ACCEPTED RELEASED 1 1", this::management);
    steps.compared("an exclusive queue", "true AmqpResourceClosedException", this::exclusive);
    steps.compared("refusals", "AmqpSecurityException AmqpEntityDoesNotExistException", this::refusals);
    steps.compared("a delivery limit", "0 null, 1 first, m delivery_limit", this::deliveryLimit);
    steps.compared("pause, and a batch of outcomes", "[a, b] 1 [c]", this::pause);
    steps.compared("a single active consumer", "[a, b] [c]", this::singleActiveConsumer);
    steps.compared("a stream", "[0, 1, 2] 1 [1] [2] [0, 2]", this::stream);
    steps.compared("request and reply", "re: ask true", this::requestAndReply);
    steps.own("recovery after a kill", "[before] [after]", this::recovery);
  }

  private ConnectionBuilder builder() {
    ConnectionBuilder builder = patientRabbitmq(environment.connectionBuilder());
    builder.recovery().activated(false);
    return builder.host(s.host()).port(s.amqpPort());
  }

  private static <T> T awaited(BlockingQueue<T> arriving) throws InterruptedException {
    T next = arriving.poll(ANSWER_MS, MILLISECONDS);
    if (next == null) throw new AssertionError("nothing has arrived");
    return next;
  }

  private static String text(Message message) {
    return new String(message.body(), UTF_8);
  }

  private static Publisher.Status publish(Publisher publisher, String text, UnaryOperator<Message> fields)
      throws Exception {
    CompletableFuture<Publisher.Status> status = new CompletableFuture<>();
    publisher.publish(fields.apply(publisher.message(text.getBytes(UTF_8))), it -> status.complete(it.status()));
    return status.get(ANSWER_MS, MILLISECONDS);
  }

  private void send(Connection connection, String queue, String... texts) throws Exception {
    try (Publisher publisher = connection.publisherBuilder().queue(queue).build()) {
      for (String text : texts) s.equal(Publisher.Status.ACCEPTED, publish(publisher, text, it -> it), "status");
    }
  }

  private Management.QueueSpecification queue(Connection connection, String base, QueueType type) {
    return connection.management().queue(s.name(base)).type(type);
  }

  private static Inbox inbox(Connection connection, String queue) {
    return Inbox.of(connection.consumerBuilder().queue(queue));
  }

  private String management(Connection connection) throws Exception {
    Management management = connection.management();
    String name = s.name("java managed/ü");
    var info = management.queue(name).type(QueueType.QUORUM).messageTtl(Duration.ofMinutes(1)).declare();
    String different = attempt(() -> management.queue(name).type(QueueType.CLASSIC).declare());
    management.exchange(name).type(Management.ExchangeType.HEADERS).declare();
    Map<String, Object> match = Map.of("colour", "red");
    management.binding().sourceExchange("amq.fanout").destinationExchange(name).bind();
    management.binding().sourceExchange(name).destinationQueue(name).arguments(match).bind();
    Publisher publisher = connection.publisherBuilder().exchange("amq.fanout").build();
    Object bound = publish(publisher, "m", it -> it.property("colour", "red"));
    management.unbind().sourceExchange(name).destinationQueue(name).key("").arguments(match).unbind();
    Object unbound = publish(publisher, "m", it -> it.property("colour", "red"));
    String outcome = words(info.type(), info.durable(), info.arguments().get("x-message-ttl"), different, bound,
        unbound, management.queueInfo(name).messageCount(), management.queuePurge(name).messageCount());
    management.exchangeDelete(name);
    management.queueDelete(name);
    return outcome;
  }

  private String exclusive(Connection connection) throws Exception {
    Connection owner = builder().build();
    var info = owner.management().queue().exclusive(true).declare();
    String locked = attempt(() -> inbox(connection, info.name()));
    owner.close();
    String missing = "AmqpEntityDoesNotExistException";
    s.await("the deletion", () -> attempt(() -> connection.management().queueInfo(info.name())).equals(missing));
    return words(info.exclusive(), locked);
  }

  private String refusals(Connection connection) {
    return words(attempt(() -> builder().saslMechanism("PLAIN").username("guest").password("wrong").build()),
        attempt(() -> connection.publisherBuilder().exchange("missing").build()));
  }

  private String deliveryLimit(Connection connection) throws Exception {
    String dead = queue(connection, "java.dead", QueueType.CLASSIC).declare().name();
    var limited = queue(connection, "java.limited", QueueType.QUORUM).quorum().deliveryLimit(1).queue();
    String queue = limited.deadLetterExchange("").deadLetterRoutingKey(dead).declare().name();
    send(connection, queue, "m");
    Inbox inbox = inbox(connection, queue);
    List<String> seen = new ArrayList<>();
    for (String attempt : List.of("first", "second")) {
      Delivery delivery = inbox.next();
      seen.add(words(delivery.message.deliveryCount(), delivery.message.annotation("x-opt-attempt")));
      delivery.context.requeue(Map.of("x-opt-attempt", attempt), true);
    }
    Message letter = inbox(connection, dead).next().message;
    seen.add(words(text(letter), letter.annotation("x-first-death-reason")));
    return String.join(", ", seen);
  }

  private String pause(Connection connection) throws Exception {
    String queue = queue(connection, "java.paused", QueueType.QUORUM).declare().name();
    send(connection, queue, "a", "b");
    Inbox inbox = inbox(connection, queue);
    List<Delivery> both = List.of(inbox.next(), inbox.next());
    inbox.consumer.pause();
    Consumer.BatchContext batch = both.get(0).context.batch(2);
    both.forEach(delivery -> batch.add(delivery.context));
    batch.accept();
    send(connection, queue, "c");
    long waiting = connection.management().queueInfo(queue).messageCount();
    inbox.consumer.unpause();
    return words(both.stream().map(delivery -> text(delivery.message)).toList(), waiting, inbox.take(1));
  }

  private String singleActiveConsumer(Connection connection) throws Exception {
    String queue = queue(connection, "java.single", QueueType.QUORUM).singleActiveConsumer(true).declare().name();
    Inbox active = inbox(connection, queue);
    Inbox waiting = inbox(connection, queue);
    send(connection, queue, "a", "b");
    List<String> first = active.take(2);
    active.consumer.close();
    send(connection, queue, "c");
    return words(first, waiting.take(1));
  }

  private String stream(Connection connection) throws Exception {
    String stream = queue(connection, "java.stream", QueueType.STREAM).declare().name();
    Publisher publisher = connection.publisherBuilder().queue(stream).build();
    for (long n : new long[] {0, 1, 2}) {
      publish(publisher, "" + n, it -> it.messageId(new UUID(0, n)).propertyTimestamp("at", n).property("n", n));
    }
    var reader = connection.consumerBuilder().queue(stream).stream();
    return words(Inbox.of(reader.offset(Instant.EPOCH).builder()).take(3),
        Inbox.of(reader.offset(1).builder()).next().message.annotation("x-stream-offset"),
        filtered(connection, stream, 1, it -> it.messageId(new UUID(0, 1))),
        filtered(connection, stream, 1, it -> it.propertyTimestamp("at", 2)),
        filtered(connection, stream, 2, it -> it.sql("n IN (0, 2) AND at < UTC()")));
  }

  private static List<String> filtered(
      Connection connection, String stream, int count, UnaryOperator<ConsumerBuilder.StreamFilterOptions> filter)
      throws Exception {
    var reader = connection.consumerBuilder().queue(stream).stream().offset(StreamOffsetSpecification.FIRST);
    return Inbox.of(filter.apply(reader.filter()).stream().builder()).take(count);
  }

  /** The client uses direct reply-to, and the responder asks whether its requester is there. */
  private String requestAndReply(Connection connection) throws Exception {
    String queue = queue(connection, "java.requests", QueueType.CLASSIC).declare().name();
    connection.responderBuilder().requestQueue(queue).handler((context, request) -> {
      return context.message(words("re:", text(request), context.isRequesterAlive(request)).getBytes(UTF_8));
    }).build();
    try (Connection other = builder().build()) {
      Requester requester =
          other.requesterBuilder().requestAddress().queue(queue).requester().requestTimeout(ANSWER).build();
      return text(requester.publish(requester.message("ask".getBytes(UTF_8))).get());
    }
  }

  private String recovery(Connection unrecovered) throws Exception {
    String durable = queue(unrecovered, "java.kept", QueueType.QUORUM).declare().name();
    send(unrecovered, durable, "before");
    unrecovered.close();
    BlockingQueue<Resource.State> states = new LinkedBlockingQueue<>();
    ConnectionBuilder builder = builder().listeners(context -> states.add(context.currentState()));
    builder.recovery().activated(true).backOffDelayPolicy(BackOffDelayPolicy.fixed(Duration.ofMillis(200)));
    try (Connection connection = builder.build()) {
      String exclusive = connection.management().queue(s.name("java.recovered")).exclusive(true).declare().name();
      Inbox inbox = inbox(connection, exclusive);
      states.clear();
      s.killServer();
      s.await("the recovery", () -> states.contains(Resource.State.OPEN));
      send(connection, exclusive, "after");
      return words(inbox(connection, durable).take(1), inbox.take(1));
    }
  }
}
