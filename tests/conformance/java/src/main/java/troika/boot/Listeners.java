package troika.boot;

import com.rabbitmq.client.Channel;
import java.io.IOException;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.springframework.amqp.core.Message;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.stereotype.Component;

/** The listeners of the application; they keep what they received. */
@Component
public class Listeners {
  final Queue<String> acknowledged = new ConcurrentLinkedQueue<>();
  final Queue<String> returned = new ConcurrentLinkedQueue<>();
  final Queue<String> attempts = new ConcurrentLinkedQueue<>();
  final Queue<String> dead = new ConcurrentLinkedQueue<>();
  final Queue<String> due = new ConcurrentLinkedQueue<>();
  final Queue<String> prioritized = new ConcurrentLinkedQueue<>();
  final Queue<List<String>> batches = new ConcurrentLinkedQueue<>();

  /** Returns each message once, then acknowledges it. */
  @RabbitListener(queues = "confirm.queue${run}", ackMode = "MANUAL")
  void confirmed(Message message, Channel channel) throws IOException {
    long tag = message.getMessageProperties().getDeliveryTag();
    String text = new String(message.getBody());
    if (message.getMessageProperties().isRedelivered()) {
      acknowledged.add(text);
      channel.basicAck(tag, false);
    } else {
      returned.add(text);
      channel.basicNack(tag, false, true);
    }
  }

  @RabbitListener(queues = "order.queue${run}")
  void order(String order) {
    attempts.add(order);
    throw new IllegalStateException("this order always fails");
  }

  @RabbitListener(queues = "dead.queue${run}")
  void dead(Message message) {
    Object reason = message.getMessageProperties().getXDeathHeader().get(0).get("reason");
    dead.add(new String(message.getBody()) + " " + reason);
  }

  @RabbitListener(queues = "due.queue${run}")
  void due(String text) {
    due.add(text);
  }

  /** Started when the queue has all messages. */
  @RabbitListener(queues = "priority.queue${run}", autoStartup = "false")
  void prioritized(String text) {
    prioritized.add(text);
  }

  @RabbitListener(queues = "batch.queue${run}", containerFactory = "batches")
  void batch(List<String> texts) {
    batches.add(texts);
  }

  @RabbitListener(queues = "rpc.queue${run}")
  String answer(String question) {
    return "re: " + question;
  }
}
