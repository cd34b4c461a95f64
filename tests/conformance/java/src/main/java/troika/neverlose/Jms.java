package troika.neverlose;

import static troika.JmsTimeouts.patient;

import java.util.*;
import java.util.concurrent.atomic.*;
import javax.jms.*;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.transport.DefaultTransportListener;
import troika.RepeatingJobs;
import troika.Scenario;

/** JMS load: synchronous persistent sends with answered acknowledgements, and transactions on both sides. */
public final class Jms {
  private static final int PER_TRANSACTION = 10;

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      String queue = s.name("neverlose.jms");
      String tx = s.name("neverlose.jmstx");
      String jobs = s.name("neverlose.jobs");
      AtomicLong nextJob = new AtomicLong(1);
      AtomicLong next = new AtomicLong(1);
      AtomicLong nextTx = new AtomicLong(1);
      Record.roles(
          s,
          Map.of(
              "jobs.published", r -> schedule(s, jobs, nextJob, r),
              "jms.published", r -> send(s, queue, next, r),
              "jmstx.published", r -> sendTransacted(s, tx, nextTx, r)),
          Map.of(
              "jobs.consumed", r -> consume(s, jobs, r),
              "jms.consumed", r -> consume(s, queue, r),
              "jmstx.consumed", r -> consumeTransacted(s, tx, r)));
    });
  }

  static ActiveMQConnection connect(Scenario s) throws Exception {
    // Beside a standby the client itself goes on; alone it is broken by a kill, and begun again.
    boolean goesOn = !s.openwireUrls().equals(s.openwireUrl());
    String url = goesOn ? "failover:(" + s.openwireUrls() + ")?maxReconnectDelay=200" : s.openwireUrl();
    ActiveMQConnection c = (ActiveMQConnection) patient(new ActiveMQConnectionFactory(url)).createConnection();
    // An acknowledgement then waits for its Response.
    c.setSendAcksAsync(false);
    c.setCloseTimeout(1000);
    try {
      c.start();
    } catch (JMSException e) {
      c.close();
      throw e;
    }
    return c;
  }

  static void send(Scenario s, String name, AtomicLong next, Record record) throws Exception {
    ActiveMQConnection c = connect(s);
    try {
      Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
      MessageProducer producer = session.createProducer(session.createQueue(name));
      while (!Record.stopped()) {
        long id = next.getAndIncrement();
        producer.send(session.createTextMessage(Record.text(s, id)));
        record.write("c " + id);
        Record.pace(id, 20);
      }
    } finally {
      c.close();
    }
  }

  static void schedule(Scenario s, String name, AtomicLong next, Record record) throws Exception {
    ActiveMQConnection c = connect(s);
    try {
      Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
      MessageProducer producer = session.createProducer(session.createQueue(name));
      while (!Record.stopped()) {
        RepeatingJobs.schedule(session, producer, next.getAndAdd(RepeatingJobs.IDS), record);
        Thread.sleep(20);
      }
    } finally {
      c.close();
    }
  }

  /**
   * Counts how often a connection has gone on at another server. What was held comes again then, and an
   * acknowledgement of it that was still to be sent is dropped by the client without a word.
   */
  static AtomicInteger interruptions(ActiveMQConnection c) {
    AtomicInteger count = new AtomicInteger();
    c.addTransportListener(
        new DefaultTransportListener() {
          @Override
          public void transportInterupted() {
            count.incrementAndGet();
          }
        });
    return count;
  }

  /** Records deliveries, and before them that the order begins again after an interruption. */
  private static final class Deliveries {
    private final AtomicInteger interruptions;
    private final Record record;
    private int known = -1;

    Deliveries(AtomicInteger interruptions, Record record) {
      this.interruptions = interruptions;
      this.record = record;
    }

    void write(Message m) throws Exception {
      int now = interruptions.get();
      if (now != known) record.write("s");
      known = now;
      record.write(RepeatingJobs.delivery(m));
    }
  }

  static void consume(Scenario s, String name, Record record) throws Exception {
    ActiveMQConnection c = connect(s);
    try {
      Session session = c.createSession(false, Session.CLIENT_ACKNOWLEDGE);
      AtomicInteger interruptions = interruptions(c);
      Deliveries deliveries = new Deliveries(interruptions, record);
      MessageConsumer consumer = session.createConsumer(session.createQueue(name));
      while (!Record.stopped()) {
        List<String> held = new ArrayList<>();
        Message last = null;
        int before = interruptions.get();
        while (held.size() < 20) {
          Message m = consumer.receive(held.isEmpty() && Record.drains(s) ? Record.QUIET_MS : 200);
          if (m == null) break;
          deliveries.write(m);
          held.add(RepeatingJobs.id(m));
          last = m;
        }
        if (last != null) {
          last.acknowledge();
          // Answered: an interruption before it has been counted.
          session.createProducer(null).close();
        }
        if (interruptions.get() == before) {
          for (String id : held) record.write("a " + id);
        }
        if (Record.drains(s) && held.isEmpty() && isEmpty(c, name)) return;
      }
    } finally {
      c.close();
    }
  }

  /** On a busy machine, silence alone does not show that a queue is empty. */
  static boolean isEmpty(Connection c, String name) throws JMSException {
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    try {
      return !session.createBrowser(session.createQueue(name)).getEnumeration().hasMoreElements();
    } finally {
      session.close();
    }
  }

  static void sendTransacted(Scenario s, String name, AtomicLong next, Record record) throws Exception {
    ActiveMQConnection c = connect(s);
    try {
      Session session = c.createSession(true, Session.SESSION_TRANSACTED);
      MessageProducer producer = session.createProducer(session.createQueue(name));
      while (!Record.stopped()) {
        long first = next.getAndAdd(PER_TRANSACTION);
        long tx = first / PER_TRANSACTION;
        for (long id = first; id < first + PER_TRANSACTION; id++) {
          producer.send(session.createTextMessage(Record.text(s, id)));
        }
        if (tx % 5 == 4) {
          record.write("r " + tx + " " + first + " " + PER_TRANSACTION);
          session.rollback();
        } else {
          record.write("t " + tx + " " + first + " " + PER_TRANSACTION);
          session.commit();
          record.write("C " + tx);
        }
        Record.pace(tx, 2);
      }
    } finally {
      c.close();
    }
  }

  static void consumeTransacted(Scenario s, String name, Record record) throws Exception {
    ActiveMQConnection c = connect(s);
    try {
      Session session = c.createSession(true, Session.SESSION_TRANSACTED);
      AtomicInteger interruptions = interruptions(c);
      Deliveries deliveries = new Deliveries(interruptions, record);
      MessageConsumer consumer = session.createConsumer(session.createQueue(name));
      while (!Record.stopped()) {
        List<String> held = new ArrayList<>();
        int before = interruptions.get();
        while (held.size() < 15) {
          Message m = consumer.receive(held.isEmpty() && Record.drains(s) ? Record.QUIET_MS : 200);
          if (m == null) break;
          deliveries.write(m);
          held.add(((TextMessage) m).getText().trim());
        }
        session.commit();
        // A commit settles only what came over its own connection; see docs/protocols/openwire.md.
        if (interruptions.get() == before) {
          for (String id : held) record.write("a " + id);
        }
        if (Record.drains(s) && held.isEmpty() && isEmpty(c, name)) return;
      }
    } finally {
      c.close();
    }
  }
}
