package troika.boot;

import static troika.Timeouts.ANSWER_MS;

import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.stream.IntStream;
import org.springframework.amqp.core.ReturnedMessage;
import org.springframework.amqp.rabbit.batch.SimpleBatchingStrategy;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.BatchingRabbitTemplate;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.RabbitListenerEndpointRegistry;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import troika.Scenario;

/** A Spring Boot application as the usual guides build it, with both types of publisher confirms. */
@SpringBootApplication
public class Application {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          try (ConfigurableApplicationContext context = start(s, "correlated")) {
            Callbacks callbacks = new Callbacks(context.getBean(RabbitTemplate.class));
            Listeners listeners = context.getBean(Listeners.class);
            confirms(s, callbacks, listeners);
            alternate(s, callbacks);
            deadLetters(s, callbacks.template, listeners);
            priorities(s, callbacks.template, context);
            batches(s, callbacks.template, listeners);
            s.equal("re: why?", callbacks.template.convertSendAndReceive("rpc.queue" + run(s), "why?"), "answer");
            s.ok("request and reply");
            missingExchange(s, callbacks);
          }
          // Not closed: that waits five seconds for the confirms of idle channels.
          simple(s, start(s, "simple").getBean(RabbitTemplate.class));
        });
  }

  static String run(Scenario s) {
    return s.arg("run", "");
  }

  static ConfigurableApplicationContext start(Scenario s, String confirmType) {
    return new SpringApplicationBuilder(Application.class)
        .properties(
            Map.of(
                "run", run(s),
                "logging.level.root", "off",
                "spring.main.banner-mode", "off",
                "spring.rabbitmq.host", s.host(),
                "spring.rabbitmq.port", s.amqpPort(),
                "spring.rabbitmq.publisher-confirm-type", confirmType,
                "spring.rabbitmq.publisher-returns", true,
                "spring.rabbitmq.template.mandatory", true,
                "spring.rabbitmq.listener.simple.retry.enabled", true,
                "spring.rabbitmq.listener.simple.retry.initial-interval", "20ms"))
        .properties("spring.rabbitmq.template.reply-timeout=" + ANSWER_MS)
        .run();
  }

  /** Collects what the callbacks of the template get. */
  static final class Callbacks implements RabbitTemplate.ConfirmCallback, RabbitTemplate.ReturnsCallback {
    final RabbitTemplate template;
    final Map<String, String> confirms = new ConcurrentHashMap<>();
    final Queue<ReturnedMessage> returns = new ConcurrentLinkedQueue<>();

    Callbacks(RabbitTemplate template) {
      this.template = template;
      template.setConfirmCallback(this);
      template.setReturnsCallback(this);
    }

    @Override
    public void confirm(CorrelationData sent, boolean ack, String cause) {
      confirms.put(sent.getId(), ack ? "ack" : cause);
    }

    @Override
    public void returnedMessage(ReturnedMessage returned) {
      returns.add(returned);
    }

    /** Sends the id as text, and waits for the answer to it. */
    String send(Scenario s, String exchange, String key, String id) throws Exception {
      template.convertAndSend(exchange, key, id, new CorrelationData(id));
      s.await("a confirm of " + id, () -> confirms.containsKey(id));
      return confirms.get(id);
    }
  }

  static void confirms(Scenario s, Callbacks callbacks, Listeners listeners) throws Exception {
    s.equal("ack", callbacks.send(s, "confirm.exchange" + run(s), "key1", "1"), "routed");
    s.await("the manual acknowledgement", () -> !listeners.acknowledged.isEmpty());
    s.equal(List.of("1"), List.copyOf(listeners.returned), "requeued once");
    s.equal("ack", callbacks.send(s, "dead.exchange" + run(s), "nobody", "3"), "confirmed, although unroutable");
    s.equal(1, callbacks.returns.size(), "returned messages");
    ReturnedMessage returned = callbacks.returns.poll();
    s.equal("312 NO_ROUTE 3", returned.getReplyCode() + " " + returned.getReplyText() + " "
        + new String(returned.getMessage().getBody()), "return");
    s.ok("confirm and return callbacks, manual acknowledgement");
  }

  /**
   * No send may follow. Spring returns the closed channel to its cache, and one of its threads reopens it and closes it
   * again. A send that takes the channel in between fails with "Listener not registered", whatever the broker does.
   */
  static void missingExchange(Scenario s, Callbacks callbacks) throws Exception {
    // The cause is the broker's text, or Spring's own if the broker closes the channel before Spring has
    // returned it to the cache.
    String cause = callbacks.send(s, "missing.exchange" + run(s), "key1", "2");
    s.check(cause.contains("reply-code=404") || cause.equals("Channel closed by application"), cause);
    s.ok("the confirm callback learns of a missing exchange");
  }

  static void alternate(Scenario s, Callbacks callbacks) throws Exception {
    s.equal("ack", callbacks.send(s, "confirm.exchange" + run(s), "key2", "4"), "routed by the alternate exchange");
    s.check(callbacks.returns.isEmpty(), "so it is not returned");
    for (String queue : List.of("backup.queue", "warning.queue")) {
      s.equal("4", callbacks.template.receiveAndConvert(queue + run(s), ANSWER_MS), queue);
    }
    s.ok("alternate exchange with backup and warning queue");
  }

  static void deadLetters(Scenario s, RabbitTemplate template, Listeners listeners) throws Exception {
    template.convertAndSend("order.queue" + run(s), "order");
    s.await("the dead letter", () -> !listeners.dead.isEmpty());
    s.equal("order rejected", listeners.dead.poll(), "dead letter");
    s.check(listeners.attempts.size() >= 3, "attempts: " + listeners.attempts);
    template.convertAndSend("waiting.queue" + run(s), "by queue");
    template.convertAndSend(
        "waiting.queue" + run(s),
        (Object) "by message",
        message -> {
          message.getMessageProperties().setExpiration("100");
          return message;
        });
    s.await("both delayed messages", () -> listeners.due.size() == 2);
    s.equal(List.of("by queue", "by message"), List.copyOf(listeners.due), "the first one blocks the other one");
    s.ok("retry, dead letters, delay by TTL");
  }

  static void priorities(Scenario s, RabbitTemplate template, ConfigurableApplicationContext context) throws Exception {
    for (int i = 0; i < 10; i++) {
      int priority = i == 5 ? 7 : i % 2;
      template.convertAndSend(
          "priority.queue" + run(s),
          (Object) ("" + i),
          message -> {
            message.getMessageProperties().setPriority(priority);
            return message;
          });
    }
    // Starts the listener that has not started by itself.
    context.getBean(RabbitListenerEndpointRegistry.class).start();
    Listeners listeners = context.getBean(Listeners.class);
    s.await("all priorities", () -> listeners.prioritized.size() == 10);
    s.equal("5137902468", String.join("", listeners.prioritized), "the highest priority first, then by arrival");
    s.ok("priorities");
  }

  static void batches(Scenario s, RabbitTemplate template, Listeners listeners) throws Exception {
    ThreadPoolTaskScheduler scheduler = new ThreadPoolTaskScheduler();
    scheduler.initialize();
    SimpleBatchingStrategy eights = new SimpleBatchingStrategy(8, 10_000, 200);
    BatchingRabbitTemplate batching =
        new BatchingRabbitTemplate(template.getConnectionFactory(), eights, scheduler);
    List<String> sent = IntStream.range(0, 20).mapToObj(String::valueOf).toList();
    for (String text : sent) batching.convertAndSend("batch.queue" + run(s), text);
    s.await("all of the batches", () -> listeners.batches.stream().mapToInt(List::size).sum() == sent.size());
    s.equal(sent, listeners.batches.stream().flatMap(List::stream).toList(), "order");
    s.check(listeners.batches.size() < sent.size(), "batches: " + listeners.batches);
    scheduler.shutdown();
    s.ok("batches");
  }

  static void simple(Scenario s, RabbitTemplate template) {
    boolean confirmed =
        template.invoke(
            operations -> {
              for (int i = 0; i < 100; i++) operations.convertAndSend("backup.queue" + run(s), "" + i);
              operations.waitForConfirmsOrDie(ANSWER_MS);
              return operations.waitForConfirms(ANSWER_MS);
            });
    s.check(confirmed, "all messages are confirmed");
    for (int i = 0; i < 100; i++) {
      s.equal("" + i, template.receiveAndConvert("backup.queue" + run(s), ANSWER_MS), "order");
    }
    s.ok("simple confirms");
  }
}
