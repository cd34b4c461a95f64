package troika.boot;

import static troika.AmqpTimeouts.patient;

import org.springframework.amqp.core.*;
import org.springframework.amqp.rabbit.config.SimpleRabbitListenerContainerFactory;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.ConnectionFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** The exchanges, queues and bindings of the application, which Spring declares when it connects. */
@Configuration
public class Queues {
  /** Suffix of all names. */
  @Value("${run}")
  String run;

  /** Spring Boot has no property for the time-out of the handshake. */
  @Bean
  static BeanPostProcessor timeouts() {
    return new BeanPostProcessor() {
      @Override
      public Object postProcessAfterInitialization(Object bean, String name) {
        if (bean instanceof CachingConnectionFactory factory) patient(factory.getRabbitConnectionFactory());
        return bean;
      }
    };
  }

  /** What {@code confirm.exchange} cannot route is stored as a backup and as a warning. */
  @Bean
  Declarables confirmed() {
    FanoutExchange backup = new FanoutExchange("backup.exchange" + run);
    DirectExchange exchange =
        ExchangeBuilder.directExchange("confirm.exchange" + run).durable(true).alternate(backup.getName()).build();
    Queue queue = QueueBuilder.durable("confirm.queue" + run).build();
    Queue stored = QueueBuilder.durable("backup.queue" + run).build();
    Queue warning = QueueBuilder.durable("warning.queue" + run).build();
    return new Declarables(
        backup, exchange, queue, stored, warning,
        BindingBuilder.bind(queue).to(exchange).with("key1"),
        BindingBuilder.bind(stored).to(backup),
        BindingBuilder.bind(warning).to(backup));
  }

  /** Orders that fail become dead letters. */
  @Bean
  Declarables orders() {
    DirectExchange dead = new DirectExchange("dead.exchange" + run);
    Queue deadLetters = QueueBuilder.durable("dead.queue" + run).build();
    Queue orders =
        QueueBuilder.durable("order.queue" + run).deadLetterExchange(dead.getName()).deadLetterRoutingKey("YD").build();
    return new Declarables(dead, deadLetters, orders, BindingBuilder.bind(deadLetters).to(dead).with("YD"));
  }

  /** Messages wait in a queue without consumers until they expire, and are then delivered. */
  @Bean
  Declarables delayed() {
    Queue due = QueueBuilder.durable("due.queue" + run).build();
    QueueBuilder waiting = QueueBuilder.durable("waiting.queue" + run).ttl(500);
    return new Declarables(due, waiting.deadLetterExchange("").deadLetterRoutingKey(due.getName()).build());
  }

  @Bean
  Queue prioritized() {
    return QueueBuilder.durable("priority.queue" + run).maxPriority(10).build();
  }

  @Bean
  Declarables others() {
    return new Declarables(new Queue("batch.queue" + run), new Queue("rpc.queue" + run));
  }

  /** Passes up to ten messages at once to a listener. */
  @Bean
  SimpleRabbitListenerContainerFactory batches(ConnectionFactory connections) {
    SimpleRabbitListenerContainerFactory factory = new SimpleRabbitListenerContainerFactory();
    factory.setConnectionFactory(connections);
    factory.setBatchListener(true);
    factory.setConsumerBatchEnabled(true);
    factory.setBatchSize(10);
    factory.setReceiveTimeout(200L);
    return factory;
  }
}
