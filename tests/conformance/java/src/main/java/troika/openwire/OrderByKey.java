package troika.openwire;

import java.util.List;
import javax.jms.Connection;
import javax.jms.Destination;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.Topic;
import troika.Scenario;

/** Order by key does not stall the consumers for which the client acknowledges in batches. */
public final class OrderByKey {
  private static final List<String> TEXTS = List.of("1", "2", "3", "4", "5");

  private OrderByKey() {}

  /** Runs the scenario. */
  public static void main(String[] argv) {
    Scenario.run(argv, OrderByKey::play);
  }

  private static void play(Scenario s) throws Exception {
    s.operate("policy", "set", "keys", ".*", "{\"message-group-by\":\"header:customer\"}", "--apply-to", "queues");
    Connection optimized = Jms.open(s, s.openwireUrl() + "?jms.optimizeAcknowledge=true");
    Session session = optimized.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Queue queue = session.createQueue("orders");
    MessageConsumer first = session.createConsumer(queue);
    send(session, queue);
    MessageConsumer second = session.createConsumer(queue);
    s.equal(TEXTS, Jms.take(first, TEXTS.size()), "the messages of one key");
    Jms.nothing(s, second, "another consumer");
    optimized.close();
    s.ok("optimizeAcknowledge");

    Connection lazy = Jms.open(s, s.openwireUrl() + "?jms.clientID=shop");
    session = lazy.createSession(false, Session.DUPS_OK_ACKNOWLEDGE);
    Topic topic = session.createTopic("news");
    MessageConsumer subscriber = session.createDurableSubscriber(topic, "audit");
    send(session, topic);
    s.equal(TEXTS, Jms.take(subscriber, TEXTS.size()), "the messages of one key");
    lazy.close();
    s.ok("DUPS_OK_ACKNOWLEDGE");
  }

  private static void send(Session session, Destination destination) throws Exception {
    for (String text : TEXTS) {
      Message message = session.createTextMessage(text);
      message.setStringProperty("customer", "ann");
      session.createProducer(destination).send(message);
    }
  }
}
