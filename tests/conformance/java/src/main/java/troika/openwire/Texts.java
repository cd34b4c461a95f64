package troika.openwire;

import static troika.JmsTimeouts.patient;

import java.util.List;
import java.util.Map;
import javax.jms.*;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import troika.Scenario;

/**
 * Texts that Java's modified UTF-8 writes otherwise than UTF-8, in every place that holds one. ActiveMQ fails here:
 * its clients read strings of properties and of map messages as UTF-8, and it hands them on as they were written.
 */
public final class Texts {
  private static final String[] TEXTS = {"🙂", "a\0b", "grün \uFFFF €", "👩\u200d🚀".repeat(3000)};

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      everywhere(s, false);
      everywhere(s, true);
      subscription(s);
    });
  }

  static void everywhere(Scenario s, boolean compressed) throws Exception {
    ActiveMQConnection c = Jms.open(s);
    c.setUseCompression(compressed);
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Queue queue = session.createQueue(s.name("täxts🙂\0"));
    MessageProducer producer = session.createProducer(queue);
    MessageConsumer consumer = session.createConsumer(queue, "kind = 'ein 🙂'");
    for (String text : TEXTS) {
      MapMessage sent = session.createMapMessage();
      sent.setStringProperty("kind", "ein 🙂");
      sent.setStringProperty("text", text);
      sent.setString("text", text);
      sent.setObject("map", Map.of("🙂\0", text));
      sent.setObject("list", List.of(text));
      producer.send(sent);
      MapMessage got = (MapMessage) consumer.receive(Jms.COMES_MS);
      s.check(got != null, "no message");
      s.equal(text, got.getStringProperty("text"), "property");
      s.equal(text, got.getString("text"), "entry of a map");
      s.equal(text, ((Map<?, ?>) got.getObject("map")).get("🙂\0"), "map in a map");
      s.equal(List.of(text), got.getObject("list"), "list in a map");

      // A message that is handed on has its strings as they came.
      producer.send(got);
      Message again = consumer.receive(Jms.COMES_MS);
      s.equal(text, again.getStringProperty("text"), "property of a message that was handed on");

      StreamMessage stream = session.createStreamMessage();
      stream.setStringProperty("kind", "ein 🙂");
      stream.writeString(text);
      producer.send(stream);
      s.equal(text, ((StreamMessage) consumer.receive(Jms.COMES_MS)).readString(), "stream");
    }
    c.close();
    s.ok("texts everywhere" + (compressed ? ", compressed" : ""));
  }

  static void subscription(Scenario s) throws Exception {
    String client = s.name("🙂 client");
    for (int round = 0; round < 2; round++) {
      ActiveMQConnection c =
          (ActiveMQConnection) patient(new ActiveMQConnectionFactory(s.openwireUrl())).createConnection();
      c.setClientID(client);
      c.start();
      Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
      Topic topic = session.createTopic(s.name("nöws.🙂"));
      MessageConsumer consumer = session.createDurableSubscriber(topic, "🙂\0");
      if (round == 1) s.equal("while away", Jms.text(consumer.receive(Jms.COMES_MS)), "durable subscription");
      consumer.close();
      if (round == 0) Jms.send(session, session.createProducer(topic), "while away");
      else session.unsubscribe("🙂\0");
      c.close();
    }
    s.ok("client id, topic and subscription");
  }
}
