package troika.cluster;

import static troika.AmqpTimeouts.patient;

import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.GetResponse;
import com.rabbitmq.client.MessageProperties;
import com.rabbitmq.client.Recoverable;
import com.rabbitmq.client.RecoveryListener;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;

/**
 * One connection of the Java AMQP client, with automatic and topology recovery. The steps are {@code connect HOST…};
 * {@code flows}, which waits for new confirms and for a delivery from a temporary queue; and {@code check}, which
 * looks for every confirmed message in a durable queue.
 */
public final class Recovering implements Steps.Step, RecoveryListener {
  private static final String ORDERS = "orders";
  private static final int BURST = 20;

  private final Set<Long> confirmed = new TreeSet<>();
  private final AtomicLong delivered = new AtomicLong();
  /** Odd during a recovery. */
  private final AtomicLong recoveries = new AtomicLong();
  private Channel channel;
  private long sent;

  public static void main(String[] argv) {
    Steps.serve(new Recovering());
  }

  @Override
  public void run(String[] words) throws Exception {
    switch (words[0]) {
      case "connect" -> connect(Arrays.copyOfRange(words, 1, words.length));
      case "flows" -> flows();
      case "check" -> check();
      default -> throw new IllegalArgumentException(words[0]);
    }
  }

  @Override
  public void handleRecoveryStarted(Recoverable connection) {
    recoveries.updateAndGet(count -> count | 1);
  }

  @Override
  public void handleRecovery(Recoverable connection) {
    recoveries.incrementAndGet();
  }

  private void connect(String[] hosts) throws Exception {
    ConnectionFactory f = patient(new ConnectionFactory());
    f.setUsername("app");
    f.setPassword("PASSWORD");
    f.setVirtualHost("shop");
    f.setAutomaticRecoveryEnabled(true);
    f.setTopologyRecoveryEnabled(true);
    f.setNetworkRecoveryInterval(200);
    f.setRequestedHeartbeat(2);
    f.setConnectionTimeout(1000);
    Connection c = f.newConnection(Arrays.stream(hosts).map(Address::new).toList());
    ((Recoverable) c).addRecoveryListener(this);
    channel = c.createChannel();
    channel.confirmSelect();
    channel.exchangeDeclare(ORDERS, "fanout", true);
    channel.queueDeclare(ORDERS, true, false, false, null);
    channel.queueBind(ORDERS, ORDERS, "");
    // This queue ends with each lead.
    String temporary = channel.queueDeclare().getQueue();
    channel.queueBind(temporary, ORDERS, "");
    channel.basicConsume(
        temporary, true, (tag, d) -> delivered.set(ByteBuffer.wrap(d.getBody()).getLong()), tag -> { });
  }

  private void flows() throws InterruptedException {
    long first = sent + 1;
    int goal = confirmed.size() + BURST;
    while (confirmed.size() < goal || delivered.get() < first) {
      if (!publish() || confirmed.size() >= goal) Thread.sleep(50);
    }
  }

  private boolean publish() throws InterruptedException {
    long before = recoveries.get();
    if (before % 2 == 1) return false;
    try {
      byte[] body = ByteBuffer.allocate(Long.BYTES).putLong(++sent).array();
      channel.basicPublish(ORDERS, "", MessageProperties.PERSISTENT_BASIC, body);
      // A recovered channel has no unconfirmed message, whatever became of this one.
      return channel.waitForConfirms(1000) && recoveries.get() == before && confirmed.add(sent);
    } catch (IOException | ShutdownSignalException | TimeoutException e) {
      return false;
    }
  }

  private void check() throws IOException {
    for (GetResponse got = channel.basicGet(ORDERS, true); got != null; got = channel.basicGet(ORDERS, true)) {
      confirmed.remove(ByteBuffer.wrap(got.getBody()).getLong());
    }
    if (!confirmed.isEmpty()) throw new IllegalStateException("confirmed and lost: " + confirmed);
  }
}
