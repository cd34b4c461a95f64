package troika.cluster;

import static troika.JmsTimeouts.patient;

import java.io.File;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.util.BitSet;
import java.util.concurrent.atomic.AtomicInteger;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.XAConnection;
import javax.jms.XASession;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import troika.BranchId;

/**
 * The clients of ActiveMQ's A/B/C cluster: a producer of numbers, and a consumer. A step that waits for messages prints
 * the address of the broker that has delivered them.
 */
public final class SharedStore implements Steps.Step {
  private final AtomicInteger confirmed = new AtomicInteger();
  private final BitSet received = new BitSet();
  private volatile Exception fault;
  private ActiveMQConnection consuming;
  private RandomAccessFile lock;

  public static void main(String[] argv) {
    Steps.serve(new SharedStore());
  }

  @Override
  public void run(String[] words) throws Exception {
    switch (words[0]) {
      case "lock" -> check(tryLock(words[1]), "the store is locked");
      case "unlock" -> lock.close();
      case "excluded" -> check(!tryLock(words[1]), "ActiveMQ would get the store");
      case "consume" -> consume(words[1]);
      case "produce" -> produce(words[1]);
      case "flows" -> await(false);
      case "complete" -> await(true);
      case "store" -> store(words[1]);
      case "find" -> find(words[1]);
      case "cross" -> cross(words[1], words[2]);
      default -> throw new IllegalArgumentException(words[0]);
    }
  }

  private static void check(boolean holds, String otherwise) {
    if (!holds) throw new IllegalStateException(otherwise);
  }

  /** Locks the first byte, as ActiveMQ does with a new file. */
  private boolean tryLock(String store) throws IOException {
    check(new File(store).isDirectory() || new File(store).mkdirs(), "no store");
    lock = new RandomAccessFile(new File(store, "lock"), "rw");
    return lock.getChannel().tryLock(0, 1, false) != null;
  }

  private static ActiveMQConnection connect(String url, String id) throws JMSException {
    ActiveMQConnectionFactory factory = patient(new ActiveMQConnectionFactory(url));
    factory.setClientID(id);
    ActiveMQConnection connection = (ActiveMQConnection) factory.createConnection();
    connection.start();
    return connection;
  }

  private static Session session(ActiveMQConnection connection) throws JMSException {
    return connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
  }

  private static void showBroker(ActiveMQConnection connection) {
    System.out.println(connection.getTransportChannel().getRemoteAddress());
  }

  private void consume(String url) throws JMSException {
    consuming = connect(url, null);
    Session session = session(consuming);
    session.createConsumer(session.createQueue("orders")).setMessageListener(message -> {
      try {
        int number = message.getIntProperty("number");
        synchronized (received) {
          received.set(number);
        }
      } catch (JMSException e) {
        fault = e;
      }
    });
  }

  private void produce(String url) throws JMSException {
    Session session = session(connect(url, null));
    MessageProducer producer = session.createProducer(session.createQueue("orders"));
    Steps.repeat(() -> {
      try {
        Message message = session.createMessage();
        message.setIntProperty("number", confirmed.get());
        producer.send(message);
        confirmed.incrementAndGet();
      } catch (JMSException e) {
        fault = e;
      }
    });
  }

  /** Waits for messages that are not sent yet, and perhaps for all before them. */
  private void await(boolean withAllBefore) throws Exception {
    Steps.await(() -> {
      synchronized (received) {
        if (fault != null) return Long.MAX_VALUE;
        return withAllBefore ? received.nextClearBit(0) : received.length();
      }
    }, confirmed.get() + 5);
    if (fault != null) throw fault;
    showBroker(consuming);
  }

  /** Leaves a message in a queue, in a durable subscription, in a prepared branch and in the scheduler. */
  private static void store(String url) throws Exception {
    ActiveMQConnection connection = connect(url, "reader");
    Session session = session(connection);
    session.createDurableSubscriber(session.createTopic("news"), "all").close();
    MessageProducer producer = session.createProducer(null);
    producer.send(session.createTopic("news"), session.createMessage());
    producer.send(session.createQueue("waiting"), session.createMessage());
    XAConnection xa = patient(new ActiveMQXAConnectionFactory(url)).createXAConnection();
    XASession branch = xa.createXASession();
    Xid id = new BranchId(1, "prepared");
    branch.getXAResource().start(id, XAResource.TMNOFLAGS);
    branch.createProducer(branch.createQueue("prepared")).send(branch.createMessage());
    branch.getXAResource().end(id, XAResource.TMSUCCESS);
    branch.getXAResource().prepare(id);
    xa.close();
    Message later = session.createMessage();
    later.setLongProperty("AMQ_SCHEDULED_DELAY", 1500);
    producer.send(session.createQueue("scheduled"), later);
    showBroker(connection);
    connection.close();
  }

  private static void find(String url) throws Exception {
    XAConnection xa = patient(new ActiveMQXAConnectionFactory(url)).createXAConnection();
    XAResource resource = xa.createXASession().getXAResource();
    Xid[] prepared = resource.recover(XAResource.TMSTARTRSCAN);
    check(prepared.length == 1, prepared.length + " branches are prepared");
    resource.commit(prepared[0], false);
    xa.close();
    ActiveMQConnection connection = connect(url, "reader");
    Session session = session(connection);
    receive(session.createDurableSubscriber(session.createTopic("news"), "all"));
    for (String queue : new String[] {"waiting", "prepared", "scheduled"}) {
      receive(session.createConsumer(session.createQueue(queue)));
    }
    showBroker(connection);
    connection.close();
  }

  private static void cross(String from, String to) throws JMSException {
    ActiveMQConnection sending = connect(from, null);
    ActiveMQConnection receiving = connect(to, null);
    Session sender = session(sending);
    sender.createProducer(sender.createQueue("back")).send(sender.createMessage());
    receive(session(receiving).createConsumer(sender.createQueue("back")));
    showBroker(receiving);
    sending.close();
    receiving.close();
  }

  /** The harness ends a program that waits too long. */
  private static void receive(MessageConsumer consumer) throws JMSException {
    check(consumer.receive() != null, "the consumer was closed");
  }
}
