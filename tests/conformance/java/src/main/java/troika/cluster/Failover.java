package troika.cluster;

import static troika.JmsTimeouts.patient;

import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicLong;
import javax.jms.Connection;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;

/**
 * JMS clients with {@code failover:} that send to a queue of their own and consume it. The steps are
 * {@code trust FILE}, {@code start URL}, and {@code flows}, which waits for new messages and prints the address of
 * each client's node. {@code watch URL} connects a client without {@code failover:}, and {@code told} prints the first
 * error that it has got.
 */
public final class Failover implements Steps.Step {
  private final List<Client> clients = new ArrayList<>();
  private final Queue<String> faults = new ConcurrentLinkedQueue<>();
  private final Queue<String> told = new ConcurrentLinkedQueue<>();

  public static void main(String[] argv) {
    Steps.serve(new Failover());
  }

  @Override
  public void run(String[] words) throws Exception {
    if (words[0].equals("trust")) {
      trust(words[1]);
      return;
    }
    if (words[0].equals("start")) {
      clients.add(new Client(words[1], "flow-" + clients.size()));
      return;
    }
    if (words[0].equals("watch")) {
      told.clear();
      Connection watching = patient(new ActiveMQConnectionFactory(words[1])).createConnection();
      watching.setExceptionListener(error -> told.add(String.valueOf(error.getMessage())));
      watching.start();
      return;
    }
    if (words[0].equals("told")) {
      Steps.await(told::size, 1);
      System.out.println(told.peek());
      return;
    }
    for (Client client : clients) {
      Steps.await(() -> faults.isEmpty() ? client.expected.get() : Long.MAX_VALUE, client.sent.get() + 5);
      System.out.println(client.connection.getTransportChannel().getRemoteAddress());
    }
    if (!faults.isEmpty()) throw new IllegalStateException(faults.toString());
  }

  /** Makes a certificate the only authority of this process. */
  private static void trust(String file) throws Exception {
    KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null, null);
    try (FileInputStream pem = new FileInputStream(file)) {
      store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(pem));
    }
    TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trust.init(store);
    SSLContext context = SSLContext.getInstance("TLS");
    context.init(null, trust.getTrustManagers(), null);
    SSLContext.setDefault(context);
  }

  private final class Client {
    private final ActiveMQConnection connection;
    private final AtomicLong sent = new AtomicLong();
    private final AtomicLong expected = new AtomicLong();

    Client(String url, String queue) throws JMSException {
      connection = (ActiveMQConnection) patient(new ActiveMQConnectionFactory(url)).createConnection();
      connection.setExceptionListener(error -> faults.add("the application got an error: " + error));
      connection.start();
      Session consuming = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
      consuming.createConsumer(consuming.createQueue(queue)).setMessageListener(this::consume);
      Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
      MessageProducer producer = session.createProducer(session.createQueue(queue));
      Steps.repeat(() -> {
        try {
          Message message = session.createMessage();
          message.setLongProperty("number", sent.get());
          producer.send(message);
          sent.incrementAndGet();
        } catch (JMSException e) {
          faults.add("a send failed: " + e);
        }
      });
    }

    /** Only a redelivered message may come again. */
    private void consume(Message message) {
      try {
        long number = message.getLongProperty("number");
        boolean isRepeated = number < expected.get() && message.getJMSRedelivered();
        if (!isRepeated && !expected.compareAndSet(number, number + 1)) {
          faults.add(number + " came instead of " + expected.get());
        }
      } catch (JMSException e) {
        faults.add(e.toString());
      }
    }
  }
}
