package troika.openwire;

import java.util.List;
import javax.jms.Connection;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.Topic;
import javax.transaction.xa.Xid;
import org.apache.activemq.ScheduledMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import troika.Scenario;

/** XA with the scheduler, virtual topics, composite destinations and durable subscriptions. */
public final class XaDestinations extends XaClients {
  private XaDestinations(Scenario s) {
    super(s);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      XaDestinations xa = new XaDestinations(s);
      xa.scheduled();
      xa.virtualAndComposite();
      xa.durable();
    });
  }

  private void scheduled() throws Exception {
    Queue out = queue("scheduled");
    try (Resource r = new Resource(url)) {
      Xid never = r.prepare("never", () -> sendDelayed(r, out, "never"));
      Xid xid = r.prepare("scheduled", () -> sendDelayed(r, out, "delayed"));
      drain(out);
      r.xa.rollback(never);
      r.xa.commit(xid, false);
    }
    drain(out, "delayed");
    s.ok("a scheduled message is not due before its commit");
  }

  private static void sendDelayed(Resource r, Queue to, String text) throws Exception {
    Message message = r.session.createTextMessage(text);
    message.setLongProperty(ScheduledMessage.AMQ_SCHEDULED_DELAY, 100);
    r.session.createProducer(to).send(message);
  }

  private void virtualAndComposite() throws Exception {
    Topic topic = new ActiveMQTopic(s.name("VirtualTopic.xa"));
    Queue group = new ActiveMQQueue("Consumer.A." + topic.getTopicName());
    Queue left = queue("left");
    Queue right = queue("right");
    Connection c = plain();
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    MessageConsumer member = session.createConsumer(group);
    MessageConsumer subscriber = session.createConsumer(topic);
    try (Resource r = new Resource(url)) {
      Xid xid = r.prepare("virtual", () -> {
        r.send(topic, "first", "second");
        r.send(new ActiveMQQueue(left.getQueueName() + "," + right.getQueueName()), "copy");
      });
      Jms.nothing(s, member, "a prepared message");
      drain(left);
      r.xa.commit(xid, false);
    }
    for (MessageConsumer consumer : List.of(member, subscriber)) {
      s.equal(List.of("first", "second"), Jms.take(consumer, 2), "the committed messages");
    }
    c.close();
    for (Queue part : List.of(left, right)) drain(part, "copy");
    s.ok("virtual topics and composite destinations get their copies at the commit");
  }

  private void durable() throws Exception {
    Topic topic = new ActiveMQTopic(s.name("xa.durable"));
    try (Resource r = new Resource(url, "xa.subscriber")) {
      MessageConsumer subscriber = r.session.createDurableSubscriber(topic, "s");
      r.xa.commit(r.branch("fill", () -> r.send(topic, "taken")), true);
      r.prepare("durable", () -> r.send(topic, Jms.take(subscriber, 1).get(0) + " and sent"));
    }
    s.killServer();
    try (Resource r = new Resource(url, "xa.subscriber")) {
      MessageConsumer subscriber = r.session.createDurableSubscriber(topic, "s");
      r.xa.commit(r.branch("hidden", () -> Jms.nothing(s, subscriber, "a prepared message")), true);
      r.xa.commit(xid("durable"), false);
      r.xa.commit(r.branch("rest", () -> {
        s.equal(List.of("taken and sent"), Jms.take(subscriber, 1), "the committed message");
        Jms.nothing(s, subscriber, "another message");
      }), true);
    }
    s.ok("a durable subscription keeps a prepared send and acknowledgement across a kill");
  }
}
