package troika.starter;

import static troika.Timeouts.ANSWER_MS;

import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.spring.annotation.ConsumeMode;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.annotation.RocketMQTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQLocalRequestCallback;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionState;
import org.apache.rocketmq.spring.core.RocketMQReplyListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.stereotype.Component;
import troika.Scenario;

/** A Spring Boot application with {@code rocketmq-spring-boot-starter}: its template and its listeners. */
@SpringBootApplication
public class RocketmqSpring {
  /** It travels as JSON. */
  public record Order(String item, int count) {}

  /** Keeps what a listener gets. */
  static class Kept<T> {
    final List<T> seen = new CopyOnWriteArrayList<>();
  }

  @Component
  @RocketMQMessageListener(topic = "Orders${run}", selectorExpression = "new", consumerGroup = "orders${run}")
  static class Orders extends Kept<Order> implements RocketMQListener<Order> {
    @Override
    public void onMessage(Order order) {
      seen.add(order);
    }
  }

  @Component
  @RocketMQMessageListener(topic = "Steps${run}", selectorExpression = "new", consumerGroup = "steps${run}",
      consumeMode = ConsumeMode.ORDERLY)
  static class Steps extends Kept<String> implements RocketMQListener<String> {
    @Override
    public void onMessage(String step) {
      seen.add(step);
    }
  }

  @Component
  @RocketMQMessageListener(topic = "Questions${run}", selectorExpression = "new", consumerGroup = "answers${run}")
  static class Answers implements RocketMQReplyListener<String, String> {
    @Override
    public String onMessage(String question) {
      return "re: " + question;
    }
  }

  @RocketMQTransactionListener
  static class Transactions implements RocketMQLocalTransactionListener {
    @Override
    public RocketMQLocalTransactionState executeLocalTransaction(Message message, Object state) {
      return (RocketMQLocalTransactionState) state;
    }

    @Override
    public RocketMQLocalTransactionState checkLocalTransaction(Message message) {
      return RocketMQLocalTransactionState.valueOf((String) message.getHeaders().get("answer"));
    }
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      createTopics(s);
      ConfigurableApplicationContext context = new SpringApplicationBuilder(RocketmqSpring.class)
          .properties(Map.of(
              "run", s.arg("run", ""),
              "logging.level.root", "off",
              "spring.main.banner-mode", "off",
              "rocketmq.name-server", s.nameserver(),
              "rocketmq.producer.group", s.name("spring"),
              "rocketmq.producer.send-message-timeout", ANSWER_MS))
          .run();
      RocketMQTemplate template = context.getBean(RocketMQTemplate.class);
      List<Order> orders = context.getBean(Orders.class).seen;
      sends(s, template, orders);
      orders.clear();
      ordered(s, template, context.getBean(Steps.class).seen);
      request(s, template);
      transactions(s, template, orders);
    });
  }

  /** A listener that starts before its topic exists finds it half a minute later. */
  private static void createTopics(Scenario s) throws Exception {
    DefaultMQProducer producer = new DefaultMQProducer(s.name("creator"));
    producer.setNamesrvAddr(s.nameserver());
    producer.start();
    for (String topic : List.of("Orders", "Steps", "Questions")) {
      producer.send(new org.apache.rocketmq.common.message.Message(s.name(topic), "old", new byte[1]), ANSWER_MS);
    }
    producer.shutdown();
  }

  private static List<String> items(List<Order> orders) {
    return orders.stream().map(Order::item).sorted().toList();
  }

  private static Message<Order> order(String item) {
    return MessageBuilder.withPayload(new Order(item, 1)).build();
  }

  private static void sends(Scenario s, RocketMQTemplate template, List<Order> orders) throws Exception {
    String destination = s.name("Orders") + ":new";
    template.convertAndSend(s.name("Orders") + ":other", new Order("filtered", 1));
    s.equal(SendStatus.SEND_OK, template.syncSend(destination, new Order("sync", 7)).getSendStatus(), "status");
    CompletableFuture<SendResult> sent = new CompletableFuture<>();
    template.asyncSend(destination, order("async"), new SendCallback() {
      @Override
      public void onSuccess(SendResult result) {
        sent.complete(result);
      }

      @Override
      public void onException(Throwable error) {
        sent.completeExceptionally(error);
      }
    });
    sent.get(ANSWER_MS, TimeUnit.MILLISECONDS);
    template.sendOneWay(destination, order("oneway"));
    template.syncSend(destination, List.of(order("batch0"), order("batch1")), ANSWER_MS);
    template.syncSend(destination, order("level"), ANSWER_MS, 1);
    template.syncSendDelayTimeSeconds(destination, order("timer"), 2);
    s.await("seven orders", () -> orders.size() >= 7);
    s.equal(List.of("async", "batch0", "batch1", "level", "oneway", "sync", "timer"), items(orders), "orders");
    s.check(orders.contains(new Order("sync", 7)), "the fields of an order");
    s.ok("template and listener");
  }

  private static void ordered(Scenario s, RocketMQTemplate template, List<String> seen) throws Exception {
    List<String> steps = IntStream.range(0, 20).mapToObj(n -> "step" + n).toList();
    steps.forEach(step -> template.syncSendOrderly(s.name("Steps") + ":new", step, "one key"));
    s.await("all steps", () -> seen.size() >= steps.size());
    s.equal(steps, seen, "steps");
    s.ok("an orderly listener");
  }

  /** With a callback: the blocking call of this client version does not wait for the reply, with any broker. */
  private static void request(Scenario s, RocketMQTemplate template) throws Exception {
    CompletableFuture<String> answer = new CompletableFuture<>();
    template.sendAndReceive(s.name("Questions") + ":new", "why?", new RocketMQLocalRequestCallback<String>() {
      @Override
      public void onSuccess(String text) {
        answer.complete(text);
      }

      @Override
      public void onException(Throwable error) {
        answer.completeExceptionally(error);
      }
    }, ANSWER_MS);
    s.equal("re: why?", answer.get(2 * ANSWER_MS, TimeUnit.MILLISECONDS), "answer");
    s.ok("request and reply");
  }

  private static void transactions(Scenario s, RocketMQTemplate template, List<Order> orders) throws Exception {
    for (RocketMQLocalTransactionState state : RocketMQLocalTransactionState.values()) {
      String answer = state == RocketMQLocalTransactionState.UNKNOWN ? "COMMIT" : "UNKNOWN";
      Message<Order> message = MessageBuilder.fromMessage(order(state.name())).setHeader("answer", answer).build();
      template.sendMessageInTransaction(s.name("Orders") + ":new", message, state);
    }
    s.await("two commits", () -> items(orders).containsAll(List.of("COMMIT", "UNKNOWN")));
    s.check(!items(orders).contains("ROLLBACK"), "a rollback delivers nothing");
    s.ok("transactions, with a check");
  }
}
