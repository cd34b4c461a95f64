package troika.neverlose;

import static troika.AmqpTimeouts.patient;

import com.rabbitmq.client.*;
import java.io.IOException;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import troika.Scenario;
import troika.amqp.Basics;

/** AMQP load: confirms in a window; a consumer whose settlements are answered by channel.close-ok; transactions. */
public final class Amqp {
  private static final int WINDOW = 200;
  private static final int PER_TRANSACTION = 10;

  /** Declares what a role uses. */
  interface Declaration {
    void declare(Channel ch) throws IOException;
  }

  /** Publishes the message with this number. */
  interface Publication {
    void publish(Channel ch, long id, byte[] text) throws IOException;
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      String queue = s.name("neverlose.amqp");
      String tx = s.name("neverlose.amqptx");
      AtomicLong next = new AtomicLong(1);
      AtomicLong nextTx = new AtomicLong(1);
      Record.roles(
          s,
          Map.of(
              "amqp.published", r -> publish(s, queue(queue, null), to(queue), next, 30, r),
              "amqptx.published", r -> publishTransacted(s, tx, nextTx, r)),
          Map.of(
              "amqp.consumed", r -> consume(s, queue, queue(queue, null), r),
              "amqptx.consumed", r -> consumeTransacted(s, tx, r)));
    });
  }

  static Connection connect(Scenario s) throws Exception {
    ConnectionFactory f = patient(new ConnectionFactory());
    f.setAutomaticRecoveryEnabled(false);
    return f.newConnection(Basics.addresses(s));
  }

  /** A durable queue. */
  static Declaration queue(String name, Map<String, Object> arguments) {
    return ch -> ch.queueDeclare(name, true, false, false, arguments);
  }

  /** Persistent messages for a queue. */
  static Publication to(String queue) {
    return (ch, id, text) -> ch.basicPublish("", queue, MessageProperties.PERSISTENT_BASIC, text);
  }

  /** Publishes with confirms, after every {@code pace} messages with a pause. */
  static void publish(
      Scenario s, Declaration declaration, Publication publication, AtomicLong next, int pace, Record record)
      throws Exception {
    try (Connection c = connect(s)) {
      Channel ch = c.createChannel();
      declaration.declare(ch);
      ch.confirmSelect();
      ConcurrentSkipListMap<Long, Long> open = new ConcurrentSkipListMap<>();
      Semaphore room = new Semaphore(WINDOW);
      ch.addConfirmListener(answers("c ", open, room, record), answers("n ", open, room, record));
      while (!Record.stopped()) {
        // A server that lets publishers rest confirms nothing meanwhile; one that was killed breaks the connection.
        if (!room.tryAcquire(60, TimeUnit.SECONDS)) throw new TimeoutException("no confirms");
        long id = next.getAndIncrement();
        open.put(ch.getNextPublishSeqNo(), id);
        publication.publish(ch, id, Record.text(s, id).getBytes());
        Record.pace(id, pace);
      }
      ch.waitForConfirms(5000);
    }
  }

  /** Records the messages that the server confirms or refuses. */
  private static ConfirmCallback answers(
      String kind, ConcurrentSkipListMap<Long, Long> open, Semaphore room, Record record) {
    return (tag, multiple) -> {
      NavigableMap<Long, Long> done =
          multiple ? open.headMap(tag, true) : open.subMap(tag, true, tag, true);
      StringBuilder lines = new StringBuilder();
      int count = 0;
      for (Long id : done.values()) {
        lines.append(lines.length() == 0 ? "" : "\n").append(kind).append(id);
        count++;
      }
      done.clear();
      if (count > 0) record.write(lines.toString());
      room.release(count);
    };
  }

  static void consume(Scenario s, String queue, Declaration declaration, Record record) throws Exception {
    try (Connection c = connect(s)) {
      long quietSince = System.currentTimeMillis();
      while (!Record.stopped()) {
        Channel ch = c.createChannel();
        declaration.declare(ch);
        ch.basicQos(100);
        BlockingQueue<Delivery> seen = new LinkedBlockingQueue<>();
        record.write("s");
        String tag = ch.basicConsume(queue, false, (t, d) -> seen.add(d), t -> {});
        List<Long> held = new ArrayList<>();
        long last = 0;
        while (held.size() < 100) {
          Delivery d = seen.poll(300, TimeUnit.MILLISECONDS);
          if (d == null) break;
          long id = Long.parseLong(new String(d.getBody()).trim());
          record.write("d " + id + (d.getEnvelope().isRedeliver() ? " 1" : " 0"));
          held.add(id);
          last = d.getEnvelope().getDeliveryTag();
        }
        ch.basicCancel(tag);
        if (!held.isEmpty()) ch.basicAck(last, true);
        // channel.close-ok is the answer to the acks before it.
        ch.close();
        for (long id : held) record.write("a " + id);
        if (!held.isEmpty()) quietSince = System.currentTimeMillis();
        boolean isQuiet = System.currentTimeMillis() - quietSince > Record.QUIET_MS;
        if (Record.drains(s) && isQuiet && isEmpty(c, queue)) return;
      }
    }
  }

  /** On a busy machine, silence alone does not show that a queue is empty. */
  static boolean isEmpty(Connection c, String queue) throws Exception {
    try (Channel ch = c.createChannel()) {
      return ch.messageCount(queue) == 0;
    }
  }

  static void publishTransacted(Scenario s, String queue, AtomicLong next, Record record) throws Exception {
    try (Connection c = connect(s)) {
      Channel ch = c.createChannel();
      ch.queueDeclare(queue, true, false, false, null);
      ch.txSelect();
      while (!Record.stopped()) {
        long first = next.getAndAdd(PER_TRANSACTION);
        long tx = first / PER_TRANSACTION;
        for (long id = first; id < first + PER_TRANSACTION; id++) {
          ch.basicPublish("", queue, MessageProperties.PERSISTENT_BASIC, Record.text(s, id).getBytes());
        }
        if (tx % 5 == 4) {
          record.write("r " + tx + " " + first + " " + PER_TRANSACTION);
          ch.txRollback();
        } else {
          record.write("t " + tx + " " + first + " " + PER_TRANSACTION);
          ch.txCommit();
          record.write("C " + tx);
        }
        Record.pace(tx, 2);
      }
    }
  }

  static void consumeTransacted(Scenario s, String queue, Record record) throws Exception {
    try (Connection c = connect(s)) {
      Channel ch = c.createChannel();
      ch.queueDeclare(queue, true, false, false, null);
      ch.txSelect();
      ch.basicQos(50);
      BlockingQueue<Delivery> seen = new LinkedBlockingQueue<>();
      record.write("s");
      ch.basicConsume(queue, false, (t, d) -> seen.add(d), t -> {});
      while (!Record.stopped()) {
        List<Long> held = new ArrayList<>();
        while (held.size() < 15) {
          long wait = held.isEmpty() && Record.drains(s) ? Record.QUIET_MS : 200;
          Delivery d = seen.poll(wait, TimeUnit.MILLISECONDS);
          if (d == null) break;
          long id = Long.parseLong(new String(d.getBody()).trim());
          record.write("d " + id + (d.getEnvelope().isRedeliver() ? " 1" : " 0"));
          held.add(id);
          ch.basicAck(d.getEnvelope().getDeliveryTag(), false);
        }
        ch.txCommit();
        for (long id : held) record.write("a " + id);
        if (Record.drains(s) && held.isEmpty() && isEmpty(c, queue)) return;
      }
    }
  }
}
