package troika.ends;

import static troika.JmsTimeouts.patient;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.ActiveMQQueue;
import troika.Scenario;

/** Each call has its own connection and transaction, so the broker may be killed between calls. */
final class JmsClient {
  private final Scenario s;
  private final ActiveMQConnectionFactory factory;

  interface Work {
    void run(Session session) throws Exception;
  }

  JmsClient(Scenario s, String address) {
    this.s = s;
    factory = patient(new ActiveMQConnectionFactory(Servers.USER, Servers.PASSWORD, "tcp://" + address));
    factory.setWatchTopicAdvisories(false);
  }

  void session(String clientId, Work work) throws Exception {
    Connection connection = factory.createConnection();
    try {
      if (clientId != null) {
        connection.setClientID(clientId);
      }
      connection.start();
      Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
      work.run(session);
      session.commit();
    } finally {
      connection.close();
    }
  }

  void send(Destination destination, List<String> texts) throws Exception {
    session(null, session -> {
      MessageProducer producer = session.createProducer(destination);
      for (String text : texts) {
        producer.send(session.createTextMessage(text));
      }
    });
  }

  /** Waits for so many messages. */
  List<Message> receive(Destination destination, int count) throws Exception {
    List<Message> found = new ArrayList<>();
    session(null, session -> {
      MessageConsumer consumer = session.createConsumer(destination);
      s.await(count + " messages in " + destination, () -> {
        for (Message next; found.size() < count && (next = consumer.receive(100)) != null; ) {
          found.add(next);
          // A queue with a limit gets room only at the commit.
          if (found.size() % 20 == 0) {
            session.commit();
          }
        }
        return found.size() == count;
      }, found::size);
    });
    return found;
  }

  List<String> texts(String queue, int count) throws Exception {
    return texts(receive(new ActiveMQQueue(queue), count));
  }

  static List<String> texts(List<Message> messages) throws JMSException {
    List<String> texts = new ArrayList<>();
    for (Message message : messages) {
      if (message instanceof BytesMessage bytes) {
        byte[] body = new byte[(int) bytes.getBodyLength()];
        bytes.readBytes(body);
        texts.add(new String(body, StandardCharsets.UTF_8));
      } else {
        texts.add(((TextMessage) message).getText());
      }
    }
    return texts;
  }

  Place queue(String name) {
    return new Place() {
      @Override
      public void send(List<String> texts) throws Exception {
        JmsClient.this.send(new ActiveMQQueue(name), texts);
      }

      @Override
      public List<String> take() throws Exception {
        List<Message> found = new ArrayList<>();
        session(null, session -> {
          MessageConsumer consumer = session.createConsumer(new ActiveMQQueue(name));
          for (Message next; (next = consumer.receive(100)) != null; ) {
            found.add(next);
          }
        });
        return texts(found);
      }
    };
  }
}
