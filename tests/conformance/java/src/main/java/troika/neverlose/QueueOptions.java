package troika.neverlose;

import com.rabbitmq.client.*;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import troika.Scenario;

/**
 * AMQP load for queues with options: priorities, length limits, delayed messages, dead letters that are kept until
 * they arrive, and a stream. Meanwhile a policy changes the limits of three of the queues.
 */
public final class QueueOptions {
  /** Messages between two pauses of a publisher. */
  private static final int PACE = 5;

  /** The limits that follow each other; null deletes the policy. A full queue refuses, so that it drops nothing. */
  private static final String[] LIMITS = {
    "{\"max-length\":50,\"overflow\":\"reject-publish\"}",
    "{\"max-length-bytes\":20000,\"overflow\":\"reject-publish\",\"message-ttl\":3600000}",
    null,
    "{\"max-length\":2000,\"overflow\":\"reject-publish\",\"dead-letter-exchange\":\"amq.fanout\"}",
  };

  public static void main(String[] argv) {
    Scenario.run(argv, QueueOptions::run);
  }

  private static void run(Scenario s) throws Exception {
    String priority = s.name("neverlose.priority");
    String limited = s.name("neverlose.limited");
    String delayed = s.name("neverlose.delayed");
    String rejected = s.name("neverlose.rejected");
    String dead = s.name("neverlose.dead");
    Amqp.Declaration prioritized = Amqp.queue(priority, Map.of("x-max-priority", 9));
    Amqp.Declaration later = ch -> declareDelayed(ch, delayed);
    Amqp.Declaration kept = ch -> declareRejected(ch, rejected, dead);
    Amqp.Declaration stream = Amqp.queue(stream(s), Map.of("x-queue-type", "stream"));
    Map<String, Record.Role> publishers = new TreeMap<>();
    publishers.put("priority.published", publisher(s, prioritized, (ch, id, text) -> {
      ch.basicPublish("", priority, persistent().priority((int) (id % 10)).build(), text);
    }));
    publishers.put("limited.published", publisher(s, Amqp.queue(limited, null), Amqp.to(limited)));
    publishers.put("delayed.published", publisher(s, later, (ch, id, text) -> {
      Map<String, Object> delay = Map.of("x-delay", 1 + id % 300);
      ch.basicPublish(delayed, "k", persistent().headers(delay).build(), text);
    }));
    publishers.put("dead.published", publisher(s, kept, Amqp.to(rejected)));
    publishers.put("stream.published", publisher(s, stream, Amqp.to(stream(s))));
    publishers.put("policies", r -> changePolicies(s, r));
    Map<String, Record.Role> consumers = new TreeMap<>();
    consumers.put("priority.consumed", r -> Amqp.consume(s, priority, prioritized, r));
    consumers.put("limited.consumed", r -> Amqp.consume(s, limited, Amqp.queue(limited, null), r));
    consumers.put("delayed.consumed", r -> Amqp.consume(s, delayed, later, r));
    consumers.put("dead.rejected", r -> reject(s, rejected, kept));
    consumers.put("dead.consumed", r -> Amqp.consume(s, dead, kept, r));
    AtomicLong offset = new AtomicLong();
    if (Record.drains(s)) {
      consumers.put("stream.drained", r -> drain(s, r));
    } else {
      consumers.put("stream.consumed", r -> read(s, stream, offset, r));
    }
    Record.roles(s, publishers, consumers);
  }

  private static Record.Role publisher(Scenario s, Amqp.Declaration declaration, Amqp.Publication publication) {
    AtomicLong next = new AtomicLong(1);
    return r -> Amqp.publish(s, declaration, publication, next, PACE, r);
  }

  private static AMQP.BasicProperties.Builder persistent() {
    return MessageProperties.PERSISTENT_BASIC.builder();
  }

  private static void declareDelayed(Channel ch, String name) throws java.io.IOException {
    ch.exchangeDeclare(name, "x-delayed-message", true, false, Map.of("x-delayed-type", "direct"));
    ch.queueDeclare(name, true, false, false, null);
    ch.queueBind(name, name, "k");
  }

  /** Rejected messages stay in their queue until the queue of the dead letters, which can be full, has them. */
  private static void declareRejected(Channel ch, String name, String dead) throws java.io.IOException {
    ch.queueDeclare(dead, true, false, false, null);
    Map<String, Object> arguments =
        Map.of(
            "x-queue-type", "quorum",
            "x-delivery-limit", -1,
            "x-overflow", "reject-publish",
            "x-dead-letter-strategy", "at-least-once",
            "x-dead-letter-exchange", "",
            "x-dead-letter-routing-key", dead);
    ch.queueDeclare(name, true, false, false, arguments);
  }

  /** Rejects all messages, some of them at their second delivery. */
  private static void reject(Scenario s, String queue, Amqp.Declaration declaration) throws Exception {
    try (Connection c = Amqp.connect(s)) {
      Channel ch = c.createChannel();
      declaration.declare(ch);
      ch.basicQos(50);
      BlockingQueue<Delivery> seen = new LinkedBlockingQueue<>();
      ch.basicConsume(queue, false, (t, d) -> seen.add(d), t -> {});
      while (!Record.stopped()) {
        Delivery d = seen.poll(Record.drains(s) ? Record.QUIET_MS : 200, TimeUnit.MILLISECONDS);
        if (d == null && Record.drains(s) && Amqp.isEmpty(c, queue)) return;
        if (d == null) continue;
        long tag = d.getEnvelope().getDeliveryTag();
        boolean requeues = tag % 7 == 0 && !d.getEnvelope().isRedeliver();
        ch.basicReject(tag, requeues);
      }
    }
  }

  private static String stream(Scenario s) {
    return s.name("neverlose.stream");
  }

  /** Reads on behind the last offset that was recorded. */
  private static void read(Scenario s, Amqp.Declaration declaration, AtomicLong next, Record record) throws Exception {
    try (Connection c = Amqp.connect(s)) {
      Channel ch = c.createChannel();
      declaration.declare(ch);
      BlockingQueue<Delivery> seen = consumeStream(s, ch, next.get());
      record.write("s");
      while (!Record.stopped()) {
        Delivery d = seen.poll(200, TimeUnit.MILLISECONDS);
        if (d == null) continue;
        record.write(delivery(d));
        next.set(offset(d) + 1);
        record.write("o 0 " + next.get());
        ch.basicAck(d.getEnvelope().getDeliveryTag(), false);
      }
    }
  }

  /** One reading of the whole stream, written at its end. */
  private static void drain(Scenario s, Record record) throws Exception {
    try (Connection c = Amqp.connect(s)) {
      Channel ch = c.createChannel();
      BlockingQueue<Delivery> seen = consumeStream(s, ch, 0);
      List<String> lines = new ArrayList<>();
      for (long end = 0; ; ) {
        Delivery d = seen.poll(Record.QUIET_MS, TimeUnit.MILLISECONDS);
        if (d == null && end >= ch.messageCount(stream(s))) break;
        if (d == null) continue;
        end = offset(d) + 1;
        lines.add(delivery(d));
        ch.basicAck(d.getEnvelope().getDeliveryTag(), false);
      }
      record.write(String.join("\n", lines));
    }
  }

  private static BlockingQueue<Delivery> consumeStream(Scenario s, Channel ch, long from) throws Exception {
    BlockingQueue<Delivery> seen = new LinkedBlockingQueue<>();
    ch.basicQos(100);
    ch.basicConsume(stream(s), false, Map.of("x-stream-offset", from), (t, d) -> seen.add(d), t -> {});
    return seen;
  }

  private static long offset(Delivery d) {
    return (Long) d.getProperties().getHeaders().get("x-stream-offset");
  }

  private static String delivery(Delivery d) {
    return "d " + new String(d.getBody()).trim() + " 0 " + offset(d);
  }

  /** Changes the policy a few times a second. At the end nothing is limited, so that the queues can be emptied. */
  private static void changePolicies(Scenario s, Record record) throws Exception {
    HttpClient http = HttpClient.newHttpClient();
    for (int round = 0; !Record.stopped(); round++) {
      setLimits(s, http, LIMITS[round % LIMITS.length]);
      record.write("p " + round);
      Thread.sleep(150);
    }
    setLimits(s, http, null);
  }

  private static void setLimits(Scenario s, HttpClient http, String definition) throws Exception {
    URI uri = URI.create("http://" + s.host() + ":" + s.arg("management") + "/api/policies/%2F/neverlose");
    String login = Base64.getEncoder().encodeToString("guest:guest".getBytes());
    HttpRequest.Builder request = HttpRequest.newBuilder(uri).header("Authorization", "Basic " + login);
    if (definition == null) {
      request.DELETE();
    } else {
      String pattern = "^neverlose\\\\.(priority|limited|dead)";
      String policy =
          "{\"pattern\":\"" + pattern + "\",\"apply-to\":\"queues\",\"definition\":" + definition + "}";
      request.header("Content-Type", "application/json").PUT(HttpRequest.BodyPublishers.ofString(policy));
    }
    int status = http.send(request.build(), HttpResponse.BodyHandlers.discarding()).statusCode();
    // The policy may be missing already.
    boolean isDone = status < 300 || definition == null && status == 404;
    if (!isDone) throw new IllegalStateException("the policy was answered with " + status);
  }
}
