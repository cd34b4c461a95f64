package troika.amqp;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static troika.AmqpTimeouts.patient;
import static troika.Timeouts.ANSWER_MS;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.IntStream;
import org.springframework.amqp.AmqpRejectAndDontRequeueException;
import org.springframework.amqp.core.*;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.AbstractMessageListenerContainer;
import org.springframework.amqp.rabbit.listener.DirectMessageListenerContainer;
import org.springframework.amqp.rabbit.listener.SimpleMessageListenerContainer;
import troika.Scenario;

/** Spring AMQP: admin, template with correlated confirms and returns, request and reply, both listener containers. */
public final class Spring {
  static final int MESSAGES = 50;

  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          CachingConnectionFactory factory = new CachingConnectionFactory(s.host(), s.amqpPort());
          factory.setPublisherConfirmType(CachingConnectionFactory.ConfirmType.CORRELATED);
          factory.setPublisherReturns(true);
          patient(factory.getRabbitConnectionFactory());
          RabbitAdmin admin = new RabbitAdmin(factory);
          RabbitTemplate template = new RabbitTemplate(factory);
          template.setReceiveTimeout(ANSWER_MS);
          template.setReplyTimeout(ANSWER_MS);
          template(s, admin, template);
          container(s, "simple", admin, template, new SimpleMessageListenerContainer(factory));
          container(s, "direct", admin, template, new DirectMessageListenerContainer(factory));
          replies(s, admin, template, new SimpleMessageListenerContainer(factory));
          factory.destroy();
        });
  }

  static void template(Scenario s, RabbitAdmin admin, RabbitTemplate template) throws Exception {
    Queue queue = QueueBuilder.durable(s.name("spring.template")).build();
    TopicExchange exchange = new TopicExchange(s.name("spring.topic"));
    admin.declareQueue(queue);
    admin.declareExchange(exchange);
    admin.declareBinding(BindingBuilder.bind(queue).to(exchange).with("orders.#"));
    CorrelationData sent = new CorrelationData("1");
    template.convertAndSend(exchange.getName(), "orders.new", "hello", sent);
    s.check(sent.getFuture().get(ANSWER_MS, MILLISECONDS).ack(), "the message is confirmed");
    s.equal("hello", template.receiveAndConvert(queue.getName()), "received");
    template.setMandatory(true);
    CorrelationData returned = new CorrelationData("2");
    template.convertAndSend(exchange.getName(), "nobody", "lost", returned);
    s.check(returned.getFuture().get(ANSWER_MS, MILLISECONDS).ack(), "confirmed all the same");
    s.equal(312, returned.getReturned().getReplyCode(), "no route");
    s.ok("template");
  }

  /** Each tenth message fails once and comes again; the last one is refused and becomes a dead letter. */
  static void container(
      Scenario s, String name, RabbitAdmin admin, RabbitTemplate template, AbstractMessageListenerContainer container)
      throws Exception {
    Queue dead = new Queue(s.name("spring.dead." + name));
    Queue queue = QueueBuilder.durable(s.name("spring." + name)).deadLetterExchange("")
        .deadLetterRoutingKey(dead.getName()).build();
    admin.declareQueue(dead);
    admin.declareQueue(queue);
    Map<String, Integer> attempts = new ConcurrentHashMap<>();
    Set<String> done = ConcurrentHashMap.newKeySet();
    container.setQueues(queue);
    container.setPrefetchCount(10);
    container.setErrorHandler(
        e -> {
          if (e.getCause() instanceof AmqpRejectAndDontRequeueException refused) throw refused;
        });
    container.setMessageListener(
        message -> {
          String text = new String(message.getBody());
          int attempt = attempts.merge(text, 1, Integer::sum);
          if (text.equals("" + MESSAGES)) throw new AmqpRejectAndDontRequeueException("never");
          if (text.endsWith("0") && attempt == 1) throw new IllegalStateException("once more, please");
          done.add(text);
        });
    container.afterPropertiesSet();
    container.start();
    List<String> texts = IntStream.rangeClosed(1, MESSAGES).mapToObj(String::valueOf).toList();
    texts.forEach(text -> template.convertAndSend(queue.getName(), text));
    s.await("all messages of " + name, () -> done.size() == MESSAGES - 1);
    s.equal("" + MESSAGES, template.receiveAndConvert(dead.getName()), "dead letter");
    container.stop();
    s.ok("listener container " + name);
  }

  /** By direct reply-to. */
  static void replies(
      Scenario s, RabbitAdmin admin, RabbitTemplate template, SimpleMessageListenerContainer container) {
    Queue queue = new Queue(s.name("spring.requests"));
    admin.declareQueue(queue);
    container.setQueues(queue);
    container.setMessageListener(
        message -> {
          MessageProperties asked = message.getMessageProperties();
          template.send(
              asked.getReplyTo(),
              MessageBuilder.withBody(("re: " + new String(message.getBody())).getBytes())
                  .setContentType("text/plain")
                  .setCorrelationId(asked.getCorrelationId())
                  .build());
        });
    container.afterPropertiesSet();
    container.start();
    s.equal("re: question", template.convertSendAndReceive(queue.getName(), "question"), "reply");
    container.stop();
    s.ok("request and reply");
  }
}
