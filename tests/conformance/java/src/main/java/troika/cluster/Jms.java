package troika.cluster;

import static troika.JmsTimeouts.patient;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TransactionRolledBackException;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.RedeliveryPolicy;
import org.apache.activemq.transport.DefaultTransportListener;
import troika.RepeatingJobs;

/**
 * The JMS client with {@code failover:}, which reconnects and resends by itself: a queue with synchronous sends and
 * acknowledgements, and one with transactions on both sides.
 */
public final class Jms {
  private static final String TCP_OPTIONS = "?connectionTimeout=" + Load.TIMEOUT_MS
      + "&wireFormat.maxInactivityDuration=1500&wireFormat.maxInactivityDurationInitalDelay=1500";

  private final Load load;
  private final ActiveMQConnectionFactory factory;

  interface Work {
    void run(ActiveMQConnection c, String queue, Load.Record record) throws Exception;
  }

  Jms(Load load, List<String> hosts) {
    this.load = load;
    factory = patient(new ActiveMQConnectionFactory(Load.USER, Load.PASSWORD, failoverUrl(hosts)));
    factory.setSendAcksAsync(false);
    factory.setCloseTimeout(Load.TIMEOUT_MS);
    // The client would hide the duplicates that the harness looks for.
    factory.setCheckForDuplicates(false);
    // It would also reject a message that was in doubt in several faults.
    factory.getRedeliveryPolicy().setMaximumRedeliveries(RedeliveryPolicy.NO_MAXIMUM_REDELIVERIES);
    factory.getRedeliveryPolicy().setInitialRedeliveryDelay(0);
    factory.getRedeliveryPolicy().setRedeliveryDelay(0);
  }

  static String url(String host) {
    return "tcp://" + host + ":61616" + TCP_OPTIONS;
  }

  static String failoverUrl(List<String> hosts) {
    return "failover:(" + hosts.stream().map(Jms::url).collect(Collectors.joining(",")) + ")?maxReconnectDelay=200";
  }

  public static void main(String[] argv) {
    Load.run(argv, (load, way, hosts) -> {
      Jms jms = new Jms(load, hosts);
      String plain = "jms-" + way;
      String tx = "jmstx-" + way;
      load.awaited(plain + ".published", jms.connected(plain, jms::send));
      load.endless(plain + ".consumed", jms.connected(plain, Jms::consume));
      load.awaited(tx + ".published", jms.connected(tx, jms::sendTransacted));
      load.endless(tx + ".consumed", jms.connected(tx, Jms::consumeTransacted));
    });
  }

  Load.Attempt connected(String queue, Work work) {
    return record -> {
      ActiveMQConnection c = (ActiveMQConnection) factory.createConnection();
      try {
        c.start();
        work.run(c, queue, record);
      } finally {
        c.close();
      }
    };
  }

  private void send(ActiveMQConnection c, String queue, Load.Record record) throws Exception {
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    MessageProducer producer = session.createProducer(session.createQueue(queue));
    record.write("s " + record.next);
    do {
      load.pause();
      long id = record.next++;
      producer.send(session.createTextMessage(Load.text(id)));
      record.write("c " + id);
    } while (!Load.drains());
  }

  private void sendTransacted(ActiveMQConnection c, String queue, Load.Record record) throws Exception {
    Session session = c.createSession(true, Session.SESSION_TRANSACTED);
    MessageProducer producer = session.createProducer(session.createQueue(queue));
    record.write("s " + record.next);
    do {
      load.pause();
      long first = record.next;
      record.next += Load.BURST;
      for (long id = first; id < record.next; id++) producer.send(session.createTextMessage(Load.text(id)));
      if (first % 5 == 0) {
        record.write("r " + first + " " + first + " " + Load.BURST);
        session.rollback();
      } else {
        record.write("t " + first + " " + first + " " + Load.BURST);
        record.write(commits(session) ? "C " + first : "s " + record.next);
      }
    } while (!Load.drains());
  }

  /** The client reports a commit that a failover left in doubt as rolled back, although it may be stored. */
  private static boolean commits(Session session) throws JMSException {
    try {
      session.commit();
      return true;
    } catch (TransactionRolledBackException inDoubt) {
      return false;
    }
  }

  private static MessageConsumer subscribe(Session session, String queue) throws JMSException {
    return session.createConsumer(session.createQueue(queue + "?consumer.exclusive=true"));
  }

  /** Records deliveries until there are enough, or none comes. */
  private static List<Message> take(MessageConsumer consumer, int count, Load.Record record) throws Exception {
    List<Message> messages = new ArrayList<>();
    while (messages.size() < count) {
      Message m = consumer.receive(300);
      if (m == null) break;
      record.write(RepeatingJobs.delivery(m));
      messages.add(m);
    }
    return messages;
  }

  /**
   * Records settlements, except for the first after an interruption. The client can report success for that one
   * although nothing is settled: it forgets what it had delivered and sends no acknowledgement, or it names deliveries
   * of the old connection, which the broker ignores. docs/protocols/openwire.md describes both.
   */
  private static final class Settlements extends DefaultTransportListener {
    private final AtomicInteger interruptions = new AtomicInteger();
    private int known;

    Settlements(ActiveMQConnection c) {
      c.addTransportListener(this);
    }

    @Override
    public void transportInterupted() {
      interruptions.incrementAndGet();
    }

    void answered(List<Message> messages, Load.Record record) throws Exception {
      if (messages.isEmpty()) return;
      int now = interruptions.get();
      if (now == known) {
        for (Message m : messages) record.write("a " + RepeatingJobs.id(m));
      }
      known = now;
    }
  }

  static void consume(ActiveMQConnection c, String queue, Load.Record record) throws Exception {
    Settlements settlements = new Settlements(c);
    Session session = c.createSession(false, Session.CLIENT_ACKNOWLEDGE);
    MessageConsumer consumer = subscribe(session, queue);
    while (true) {
      List<Message> messages = take(consumer, 2, record);
      if (messages.isEmpty()) continue;
      messages.get(messages.size() - 1).acknowledge();
      // After this round trip, an interruption before the acknowledgement has been counted.
      session.createProducer(null).close();
      settlements.answered(messages, record);
    }
  }

  private static void consumeTransacted(ActiveMQConnection c, String queue, Load.Record record) throws Exception {
    Settlements settlements = new Settlements(c);
    Session session = c.createSession(true, Session.SESSION_TRANSACTED);
    MessageConsumer consumer = subscribe(session, queue);
    while (true) {
      List<Message> messages = take(consumer, Load.BURST + 1, record);
      if (commits(session)) settlements.answered(messages, record);
    }
  }
}
