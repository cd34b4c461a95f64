package troika.cluster;

import static troika.AmqpTimeouts.patient;

import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.MessageProperties;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** The Java AMQP client: a queue with confirms and acknowledgements, and one with transactions on both sides. */
public final class Amqp {
  private final Load load;
  private final List<Address> addresses;

  private interface Work {
    void run(Connection c, String queue, Load.Record record) throws Exception;
  }

  private Amqp(Load load, List<String> hosts) {
    this.load = load;
    addresses = hosts.stream().map(Address::new).toList();
  }

  public static void main(String[] argv) {
    Load.run(argv, (load, way, hosts) -> {
      Amqp amqp = new Amqp(load, hosts);
      String plain = "amqp-" + way;
      String tx = "amqptx-" + way;
      load.awaited(plain + ".published", amqp.connected(plain, amqp::publish));
      load.endless(plain + ".consumed", amqp.connected(plain, Amqp::consume));
      load.awaited(tx + ".published", amqp.connected(tx, amqp::publishTransacted));
      load.endless(tx + ".consumed", amqp.connected(tx, Amqp::consumeTransacted));
    });
  }

  private Load.Attempt connected(String queue, Work work) {
    ConnectionFactory f = patient(new ConnectionFactory());
    f.setUsername(Load.USER);
    f.setPassword(Load.PASSWORD);
    // Recovery would hide where a connection ends, which the records need.
    f.setAutomaticRecoveryEnabled(false);
    f.setRequestedHeartbeat(1);
    f.setConnectionTimeout(Load.TIMEOUT_MS);
    f.setHandshakeTimeout(Load.TIMEOUT_MS);
    return record -> {
      Connection c = f.newConnection(addresses);
      try {
        work.run(c, queue, record);
      } finally {
        c.abort(0);
      }
    };
  }

  private static Channel channel(Connection c, String queue) throws IOException {
    Channel ch = c.createChannel();
    ch.queueDeclare(queue, true, false, false, null);
    return ch;
  }

  /** Returns the first id. */
  private static long sendBurst(Channel ch, String queue, Load.Record record) throws IOException {
    long first = record.next;
    record.next += Load.BURST;
    for (long id = first; id < record.next; id++) {
      ch.basicPublish("", queue, MessageProperties.PERSISTENT_BASIC, Load.text(id).getBytes());
    }
    return first;
  }

  private void publish(Connection c, String queue, Load.Record record) throws Exception {
    Channel ch = channel(c, queue);
    ch.confirmSelect();
    record.write("s " + record.next);
    do {
      load.pause();
      long first = sendBurst(ch, queue, record);
      ch.waitForConfirmsOrDie();
      for (long id = first; id < record.next; id++) record.write("c " + id);
    } while (!Load.drains());
  }

  private void publishTransacted(Connection c, String queue, Load.Record record) throws Exception {
    Channel ch = channel(c, queue);
    ch.txSelect();
    record.write("s " + record.next);
    do {
      load.pause();
      long first = sendBurst(ch, queue, record);
      if (first % 5 == 0) {
        record.write("r " + first + " " + first + " " + Load.BURST);
        ch.txRollback();
      } else {
        record.write("t " + first + " " + first + " " + Load.BURST);
        ch.txCommit();
        record.write("C " + first);
      }
    } while (!Load.drains());
  }

  private static BlockingQueue<Delivery> subscribe(Channel ch, String queue) throws IOException {
    BlockingQueue<Delivery> arrived = new LinkedBlockingQueue<>();
    ch.basicQos(4 * Load.BURST);
    ch.basicConsume(queue, false, "load", false, true, null, (tag, d) -> arrived.add(d), tag -> { });
    return arrived;
  }

  /** Records and acknowledges deliveries until there are enough, or none comes. Returns their ids. */
  private static List<Long> take(Channel ch, BlockingQueue<Delivery> arrived, int count, Load.Record record)
      throws Exception {
    List<Long> ids = new ArrayList<>();
    while (ids.size() < count) {
      Delivery d = arrived.poll(300, TimeUnit.MILLISECONDS);
      if (d == null) break;
      long id = Load.id(d.getBody());
      record.write("d " + id + (d.getEnvelope().isRedeliver() ? " 1" : " 0"));
      ch.basicAck(d.getEnvelope().getDeliveryTag(), false);
      ids.add(id);
    }
    return ids;
  }

  private static void consume(Connection c, String queue, Load.Record record) throws Exception {
    while (true) {
      Channel ch = channel(c, queue);
      List<Long> ids = take(ch, subscribe(ch, queue), 2 * Load.BURST, record);
      // channel.close-ok answers the acknowledgements before it.
      ch.close();
      for (long id : ids) record.write("a " + id);
    }
  }

  private static void consumeTransacted(Connection c, String queue, Load.Record record) throws Exception {
    Channel ch = channel(c, queue);
    ch.txSelect();
    BlockingQueue<Delivery> arrived = subscribe(ch, queue);
    while (true) {
      List<Long> ids = take(ch, arrived, Load.BURST + 1, record);
      ch.txCommit();
      for (long id : ids) record.write("a " + id);
    }
  }
}
