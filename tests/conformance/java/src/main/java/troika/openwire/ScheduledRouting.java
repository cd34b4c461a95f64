package troika.openwire;

import java.util.List;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ScheduledMessage;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import troika.Scenario;

/**
 * A scheduled message that is due meets the settings of its destination like one that is sent then. The broker needs
 * {@code settings/scheduled_routing.toml}, or ActiveMQ the XML file beside it.
 */
public final class ScheduledRouting {
  private static final long DELAY_MS = 200;
  private static final long TTL_CEILING_MS = 600_000;
  private static final String JOB = ScheduledMessage.AMQ_SCHEDULED_ID;

  private final Scenario s;
  private final Session session;
  private final MessageProducer producer;

  private ScheduledRouting(Scenario s, ActiveMQConnection connection) throws JMSException {
    this.s = s;
    session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    producer = session.createProducer(null);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      ScheduledRouting routing = new ScheduledRouting(s, Jms.open(s));
      routing.copies();
      routing.timeStamps();
      routing.priorities();
      routing.recovery();
      routing.advisories();
    });
  }

  private Message delayed(String text) throws JMSException {
    Message message = session.createTextMessage(text);
    message.setLongProperty(ScheduledMessage.AMQ_SCHEDULED_DELAY, DELAY_MS);
    return message;
  }

  private MessageConsumer queue(String name) throws JMSException {
    return session.createConsumer(new ActiveMQQueue(name));
  }

  private MessageConsumer topic(String name) throws JMSException {
    return session.createConsumer(new ActiveMQTopic(name));
  }

  private Message fired(MessageConsumer consumer, String text) throws JMSException {
    Message got = consumer.receive(Jms.COMES_MS);
    s.equal(text, Jms.text(got), "the next message of " + consumer);
    s.check(got.propertyExists(JOB), text + " names its job");
    return got;
  }

  private void copies() throws JMSException {
    MessageConsumer virtual = queue("Consumer.A.VirtualTopic.later");
    MessageConsumer all = queue("all");
    MessageConsumer selected = queue("fired");
    MessageConsumer mirror = topic("Mirror.watched.copy");
    MessageConsumer watched = queue("watched");
    Destination topic = new ActiveMQTopic("VirtualTopic.later");
    producer.send(topic, delayed("virtual"));
    producer.send(new ActiveMQQueue("in"), delayed("composite"));
    producer.send(new ActiveMQQueue("watched"), delayed("mirrored"));
    ActiveMQMessage copy = (ActiveMQMessage) fired(virtual, "virtual");
    s.equal(new ActiveMQQueue("Consumer.A.VirtualTopic.later"), copy.getJMSDestination(), "its destination");
    s.equal(topic, copy.getOriginalDestination(), "its original one");
    fired(all, "composite");
    fired(selected, "composite");
    fired(mirror, "mirrored");
    fired(watched, "mirrored");
    Jms.nothing(s, mirror, "a second copy");
    s.ok("virtual topics, composite destinations and mirrors");
  }

  private void timeStamps() throws JMSException {
    MessageConsumer consumer = queue("stamped");
    long sent = System.currentTimeMillis();
    producer.send(new ActiveMQQueue("stamped"), delayed("cut"), DeliveryMode.PERSISTENT, 4, 2 * TTL_CEILING_MS);
    Message got = fired(consumer, "cut");
    s.equal(TTL_CEILING_MS, got.getJMSExpiration() - got.getJMSTimestamp(), "its time to live");
    s.check(got.getJMSTimestamp() >= sent + DELAY_MS, "it begins when the message is due");
    s.ok("the time-stamping plugin");
  }

  private void priorities() throws JMSException {
    MessageConsumer mirror = topic("Mirror.RANKED.copy");
    MessageConsumer last = queue("last");
    for (int priority : new int[] {1, 9, 5}) {
      producer.send(new ActiveMQQueue("RANKED"), delayed("" + priority), DeliveryMode.PERSISTENT, priority, 0);
    }
    Jms.take(mirror, 3);
    // A copy can arrive before its message is stored.
    producer.send(new ActiveMQQueue("last"), delayed("last"));
    fired(last, "last");
    s.equal(List.of("9", "5", "1"), Jms.take(queue("RANKED"), 3), "the order");
    s.ok("priorities");
  }

  private void recovery() throws JMSException {
    MessageConsumer present = topic("KEEP");
    Message job = delayed("kept");
    job.setIntProperty(ScheduledMessage.AMQ_SCHEDULED_REPEAT, 2);
    producer.send(new ActiveMQTopic("KEEP"), job);
    fired(present, "kept");
    List<Message> latest = List.of(fired(present, "kept"), fired(present, "kept"));
    MessageConsumer late = topic("KEEP?consumer.retroactive=true");
    for (Message message : latest) {
      s.equal(message.getJMSMessageID(), fired(late, "kept").getJMSMessageID(), "a recovered repetition");
    }
    Jms.nothing(s, late, "a third one");
    s.ok("recovery policies");
  }

  private void advisories() throws JMSException {
    MessageConsumer delivered = topic("ActiveMQ.Advisory.MessageDelivered.Queue.TOLD");
    MessageConsumer unheard = topic("ActiveMQ.Advisory.NoConsumer.Topic.TOLD");
    producer.send(new ActiveMQQueue("TOLD"), delayed("told"));
    producer.send(new ActiveMQTopic("TOLD"), delayed("unheard"), DeliveryMode.NON_PERSISTENT, 4, 0);
    ActiveMQMessage advisory = (ActiveMQMessage) delivered.receive(Jms.COMES_MS);
    s.check(advisory != null && ((Message) advisory.getDataStructure()).propertyExists(JOB), "MessageDelivered");
    fired(unheard, "unheard");
    Jms.nothing(s, delivered, "a second advisory");
    s.ok("advisories");
  }
}
