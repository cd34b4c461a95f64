package troika.openwire;

import java.util.Collections;
import java.util.List;
import javax.jms.Connection;
import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.Topic;
import troika.Scenario;

/** A consumer that pulls and a durable subscriber get nothing during a pause. A browser does. */
public final class PausedQueue {
  private PausedQueue() {}

  /** Runs the scenario. */
  public static void main(String[] argv) {
    Scenario.run(argv, PausedQueue::play);
  }

  private static void play(Scenario s) throws Exception {
    Connection connection = Jms.open(s, s.openwireUrl() + "?jms.clientID=shop");
    Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Queue queue = session.createQueue("paused");
    Topic topic = session.createTopic("news");
    MessageConsumer pulling = session.createConsumer(session.createQueue("paused?consumer.prefetchSize=0"));
    MessageConsumer subscriber = session.createDurableSubscriber(topic, "audit");
    List<String> names = List.of("paused", "amq.sub.shop.audit");
    for (String name : names) {
      s.operate("queue", "pause", name);
    }
    subscriber.close();
    subscriber = session.createDurableSubscriber(topic, "audit");
    Jms.send(session, session.createProducer(queue), "q");
    Jms.send(session, session.createProducer(topic), "t");
    Jms.nothing(s, pulling, "a paused queue");
    Jms.nothing(s, subscriber, "a paused subscription");
    s.equal(1, Collections.list(session.createBrowser(queue).getEnumeration()).size(), "browsed messages");
    for (String name : names) {
      s.operate("queue", "resume", name);
    }
    s.equal(List.of("q"), Jms.take(pulling, 1), "the resumed queue");
    s.equal(List.of("t"), Jms.take(subscriber, 1), "the resumed subscription");
    connection.close();
    s.ok("a paused queue and subscription");
  }
}
