package troika.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;
import static troika.AmqpTimeouts.patient;

import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;
import java.util.NavigableMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.TimeoutException;

/** A {@link Team} with RabbitMQ's client, which names its virtual host. */
public final class AmqpTeam extends Team {
  private static final int PREFETCH = 100;

  private Channel consuming;

  public static void main(String[] argv) {
    Steps.serve(new AmqpTeam());
  }

  private Connection open() throws IOException, TimeoutException {
    ConnectionFactory f = patient(new ConnectionFactory());
    f.setUsername(user());
    f.setPassword(secret());
    f.setVirtualHost(name);
    // Recovery would hide which confirms never come.
    f.setAutomaticRecoveryEnabled(false);
    return f.newConnection(hosts.stream().map(Address::new).toList());
  }

  @Override
  void startConsumer() {
    Steps.repeat(() -> {
      if (consuming != null && consuming.isOpen()) return;
      try {
        Channel ch = open().createChannel();
        ch.basicQos(PREFETCH);
        ch.basicConsume(ORDERS, false, (tag, delivery) -> {
          receive(delivery.getBody());
          ch.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
        }, tag -> { });
        consuming = ch;
      } catch (IOException | TimeoutException | ShutdownSignalException e) {
        System.out.println("the consumer connects again: " + e);
      }
    });
  }

  @Override
  Producer connect() throws Exception {
    Connection c = open();
    Channel ch = c.createChannel();
    NavigableMap<Long, Integer> numbers = new ConcurrentSkipListMap<>();
    ch.confirmSelect();
    ch.addConfirmListener(
        (tag, multiple) -> answer(numbers.subMap(multiple ? 0 : tag, true, tag, true), Answer.CONFIRMED),
        (tag, multiple) -> answer(numbers.subMap(multiple ? 0 : tag, true, tag, true), Answer.FAILED));
    ch.addShutdownListener(cause -> answer(numbers, Answer.FAILED));
    return new Producer((number, text) -> {
      numbers.put(ch.getNextPublishSeqNo(), number);
      ch.basicPublish("", ORDERS, MessageProperties.PERSISTENT_BASIC, text.getBytes(UTF_8));
    }, c::abort);
  }

  private void answer(NavigableMap<Long, Integer> numbers, Answer answer) {
    for (var first = numbers.pollFirstEntry(); first != null; first = numbers.pollFirstEntry()) {
      answered(first.getValue(), answer);
    }
  }
}
