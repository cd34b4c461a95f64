package troika.openwire;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.atomic.AtomicReference;
import javax.jms.*;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.RedeliveryPolicy;
import troika.Scenario;

/**
 * Transacted listeners that roll back very often. Now and then, the client gives them a message ahead of its turn and
 * acknowledges it with a batch to which it does not belong. Each message must be committed or dead-lettered once.
 */
public final class Rollbacks {
  static final int MESSAGES = 3000;
  static final int BATCH = 5;
  static final int LISTENERS = 2;

  /** What the listeners leave: last batches that are not full, and what a refused commit holds up. */
  static final int REST = 50;

  /** How many messages ended in which way. */
  private final AtomicIntegerArray ended = new AtomicIntegerArray(MESSAGES);

  private final AtomicInteger left = new AtomicInteger(MESSAGES);
  private final AtomicReference<Throwable> failure = new AtomicReference<>();

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new Rollbacks().run(s));
  }

  void run(Scenario s) throws Exception {
    ActiveMQConnection c = Jms.open(s);
    Session sending = c.createSession(true, Session.SESSION_TRANSACTED);
    Queue queue = sending.createQueue(s.name("rollbacks"));
    MessageProducer producer = sending.createProducer(queue);
    for (int i = 0; i < MESSAGES; i++) {
      TextMessage m = sending.createTextMessage("" + i);
      m.setStringProperty("mark", queue.getQueueName());
      producer.send(m);
    }
    sending.commit();
    Session plain = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    String mark = "mark = '" + queue.getQueueName() + "'";
    plain.createConsumer(plain.createQueue("ActiveMQ.DLQ"), mark).setMessageListener(m -> end(List.of(m)));

    List<ActiveMQConnection> workers = new ArrayList<>();
    for (int i = 0; i < LISTENERS; i++) workers.add(work(s, queue, new Random(i)));
    s.await("all but the rest", () -> left.get() < REST, left::get);
    for (ActiveMQConnection worker : workers) worker.close();

    plain.createConsumer(queue).setMessageListener(m -> end(List.of(m)));
    s.await("the rest", () -> left.get() <= 0);
    s.equal(null, failure.get(), "failure");
    int[] once = new int[MESSAGES];
    Arrays.fill(once, 1);
    s.equal(Arrays.toString(once), ended.toString(), "how often each ended");
    c.close();
    s.ok("no message is lost or doubled by rollbacks");
  }

  ActiveMQConnection work(Scenario s, Queue queue, Random random) throws Exception {
    ActiveMQConnection c = Jms.open(s);
    RedeliveryPolicy policy = c.getRedeliveryPolicy();
    // Only a pause lets a message get ahead.
    policy.setInitialRedeliveryDelay(1);
    policy.setRedeliveryDelay(1);
    policy.setMaximumRedeliveries(3);
    Session session = c.createSession(true, Session.SESSION_TRANSACTED);
    List<Message> batch = new ArrayList<>();
    session
        .createConsumer(queue)
        .setMessageListener(
            m -> {
              batch.add(m);
              if (batch.size() < BATCH) return;
              List<Message> whole = List.copyOf(batch);
              batch.clear();
              try {
                if (random.nextInt(100) < 50) {
                  session.rollback();
                } else {
                  session.commit();
                  end(whole);
                }
              } catch (TransactionRolledBackException e) {
                // Rarely, two messages get ahead at once: the batch is refused and comes again.
              } catch (JMSException e) {
                failure.compareAndSet(null, e);
              }
            });
    return c;
  }

  void end(List<Message> messages) {
    for (Message m : messages) {
      try {
        ended.incrementAndGet(Integer.parseInt(Jms.text(m)));
        left.decrementAndGet();
      } catch (JMSException e) {
        failure.compareAndSet(null, e);
      }
    }
  }
}
