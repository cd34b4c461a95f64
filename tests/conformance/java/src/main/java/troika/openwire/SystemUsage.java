package troika.openwire;

import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.net.URLConnection;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import javax.jms.BytesMessage;
import javax.jms.DeliveryMode;
import javax.jms.JMSException;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.ResourceAllocationException;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import troika.Scenario;

/** The name and the limits of a new broker that has started with {@code activemq/limited.xml}. */
public final class SystemUsage {
  private static final int MESSAGES_PER_MB = 16;

  private final Scenario s;
  private final ActiveMQConnection connection;
  private final Session session;
  private final MessageProducer producer;

  private SystemUsage(Scenario s) throws JMSException {
    this.s = s;
    connection = Jms.open(s);
    connection.setAlwaysSyncSend(true);
    session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    producer = session.createProducer(null);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      SystemUsage all = new SystemUsage(s);
      all.connections();
      all.memory();
      all.store();
      all.temp();
    });
  }

  private boolean connects() {
    try {
      Jms.open(s).close();
      return true;
    } catch (JMSException refused) {
      return false;
    }
  }

  private void send(String queue, int mode) throws JMSException {
    BytesMessage message = session.createBytesMessage();
    message.writeBytes(new byte[(1 << 20) / MESSAGES_PER_MB]);
    producer.send(session.createQueue(queue), message, mode, 4, 0);
  }

  /** Sends until that fails with this text, which must be within these megabytes. Returns the number of messages. */
  private int fill(String queue, int mode, String text, int least, int most) throws JMSException {
    for (int count = 0; count <= most * MESSAGES_PER_MB; count++) {
      try {
        send(queue, mode);
      } catch (ResourceAllocationException e) {
        s.check(e.getMessage().contains(text), "expected <" + text + ">, found " + e);
        s.check(count >= least * MESSAGES_PER_MB, queue + " is full after " + count + " messages");
        return count;
      }
    }
    throw new AssertionError(queue + " takes more than " + most + " MB");
  }

  private void drain(String queue, int count) throws JMSException {
    MessageConsumer consumer = session.createConsumer(session.createQueue(queue));
    for (int i = 0; i < count; i++) {
      s.check(consumer.receive(Jms.COMES_MS) != null, "message " + i + " of " + queue);
    }
    consumer.close();
  }

  private void awaitRoom(String queue, int mode) throws Exception {
    s.await("room in " + queue, () -> {
      try {
        send(queue, mode);
        return true;
      } catch (ResourceAllocationException full) {
        return false;
      }
    });
    drain(queue, 1);
  }

  private void connections() throws Exception {
    s.equal("shop", connection.getBrokerName(), "the name of the broker");
    ActiveMQConnection second = Jms.open(s);
    s.check(!connects(), "a third connection is refused");
    second.close();
    s.await("room for a connection", this::connects);
    s.ok("the broker has its name, and the connector its limit");
  }

  private void memory() throws Exception {
    drain("memory", fill("memory", DeliveryMode.NON_PERSISTENT, "Memory Limit", 1, 3));
    awaitRoom("memory", DeliveryMode.NON_PERSISTENT);
    s.ok("memoryUsage limits a queue that is kept in memory");
  }

  private void store() throws Exception {
    int count = fill("stored", DeliveryMode.PERSISTENT, "Persistent store is Full", 4, 7);
    fill("other", DeliveryMode.PERSISTENT, "Persistent store is Full", 0, 0);
    producer.send(session.createQueue("other"), session.createMessage(), DeliveryMode.NON_PERSISTENT, 4, 0);
    producer.send(session.createTemporaryQueue(), session.createMessage());
    if (!s.arg("jolokia", "yes").equals("no")) {
      String found = jolokia("/BrokerName,MemoryLimit,StoreLimit,StorePercentUsage");
      for (String part : new String[] {"Name\":\"shop\"", ":2097152", ":6291456", "Usage\":100"}) {
        s.check(found.contains(part), part + " in " + found);
      }
      String health = jolokia(",service=Health/CurrentStatus");
      s.check(health.contains("Getting Worried") && health.contains("StoreLimit"), health);
    }
    drain("stored", count);
    drain("other", 1);
    awaitRoom("stored", DeliveryMode.PERSISTENT);
    s.ok("storeUsage limits persistent messages of all queues, and no others");
  }

  private void temp() throws Exception {
    int count = fill("spooled", DeliveryMode.NON_PERSISTENT, "Temp Store is Full", 1, 5);
    producer.send(session.createQueue("other"), session.createMessage());
    drain("spooled", count);
    s.ok("tempUsage limits non-persistent messages, and no others");
  }

  private String jolokia(String rest) throws IOException {
    String path = "/api/jolokia/read/org.apache.activemq:type=Broker,brokerName=shop" + rest;
    URLConnection http = URI.create("http://" + s.host() + ":" + s.arg("activemq_api") + path).toURL().openConnection();
    String user = Base64.getEncoder().encodeToString("admin:admin".getBytes(StandardCharsets.UTF_8));
    http.setRequestProperty("Authorization", "Basic " + user);
    http.setRequestProperty("Referer", "http://localhost");
    try (InputStream body = http.getInputStream()) {
      return new String(body.readAllBytes(), StandardCharsets.UTF_8);
    }
  }
}
