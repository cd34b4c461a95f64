package troika.cluster;

import static troika.JmsTimeouts.patient;

import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import javax.jms.Connection;
import javax.jms.JMSException;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;

/**
 * A JMS client whose queue is replayed. {@code originals QUEUE COUNT HOST...} sends and consumes messages, and
 * {@code copies REPLAY} expects them again: in order, marked, and with their ids. It keeps its connection, which
 * discards what it takes for a duplicate.
 */
public final class Replayed implements Steps.Step {
  private Session session;
  private Queue queue;
  private int count;
  /** The id and the text of each message. */
  private List<Map.Entry<String, String>> originals;

  public static void main(String[] argv) {
    Steps.serve(new Replayed());
  }

  @Override
  public void run(String[] words) throws Exception {
    if (words[0].equals("copies")) {
      List<Map.Entry<String, String>> copies = receive("TROIKA_REPLAY = " + words[1]);
      if (!copies.equals(originals)) throw new IllegalStateException(copies + " are not " + originals);
      return;
    }
    String url = Jms.failoverUrl(Arrays.asList(words).subList(3, words.length));
    Connection connection = patient(new ActiveMQConnectionFactory(Load.USER, Load.PASSWORD, url)).createConnection();
    connection.start();
    session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    queue = session.createQueue(words[1]);
    count = Integer.parseInt(words[2]);
    MessageProducer producer = session.createProducer(queue);
    for (int number = 0; number < count; number++) {
      producer.send(session.createTextMessage("message " + number));
    }
    originals = receive("TROIKA_REPLAY IS NULL");
  }

  private List<Map.Entry<String, String>> receive(String selector) throws JMSException {
    Map<String, String> texts = new LinkedHashMap<>();
    MessageConsumer consumer = session.createConsumer(queue, selector);
    while (texts.size() < count) {
      TextMessage message = (TextMessage) consumer.receive();
      texts.put(message.getJMSMessageID(), message.getText());
    }
    consumer.close();
    return List.copyOf(texts.entrySet());
  }
}
