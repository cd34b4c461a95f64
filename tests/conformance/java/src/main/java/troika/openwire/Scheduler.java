package troika.openwire;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageFormatException;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.TemporaryQueue;
import javax.jms.Topic;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ScheduledMessage;
import org.apache.activemq.command.ActiveMQMessage;
import troika.Scenario;

/**
 * Scheduled messages and their management topic. ActiveMQ passes it with {@code schedulerSupport="true"}.
 *
 * <p>{@code restart=no} leaves out the kill of the server; {@code cron=yes} waits for the next minute.
 */
public final class Scheduler {
  private static final String DELAY = ScheduledMessage.AMQ_SCHEDULED_DELAY;
  private static final String PERIOD = ScheduledMessage.AMQ_SCHEDULED_PERIOD;
  private static final String REPEAT = ScheduledMessage.AMQ_SCHEDULED_REPEAT;
  private static final String CRON = ScheduledMessage.AMQ_SCHEDULED_CRON;
  private static final String JOB = ScheduledMessage.AMQ_SCHEDULED_ID;
  private static final long HOUR_MS = 3_600_000;

  private final Scenario s;
  private final ActiveMQConnection connection;
  private final Session session;
  private final MessageProducer producer;

  private Scheduler(Scenario s) throws JMSException {
    this.s = s;
    // Only this transport discards a message whose id it has seen.
    connection = Jms.open(s, "failover:(" + s.openwireUrls() + ")?maxReconnectDelay=200");
    session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    producer = session.createProducer(null);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Scheduler scheduler = new Scheduler(s);
      scheduler.delay();
      scheduler.repeat();
      scheduler.transactions();
      scheduler.refusal();
      scheduler.management();
      if (s.arg("cron", "no").equals("yes")) {
        scheduler.cron();
      }
      if (s.arg("restart", "yes").equals("yes")) {
        scheduler.restart();
      }
      scheduler.connection.close();
    });
  }

  private Message message(String text, Map<String, Object> properties) throws JMSException {
    Message message = session.createTextMessage(text);
    for (Map.Entry<String, Object> property : properties.entrySet()) {
      message.setObjectProperty(property.getKey(), property.getValue());
    }
    return message;
  }

  private Queue queue(String name) throws JMSException {
    return session.createQueue(s.name("scheduler." + name));
  }

  private void delay() throws JMSException {
    Queue queue = queue("delay");
    MessageConsumer consumer = session.createConsumer(queue);
    long sent = System.currentTimeMillis();
    Message late = message("late", Map.of(DELAY, "1000", "colour", "red"));
    producer.send(queue, late);
    Message got = consumer.receive(Jms.COMES_MS);
    s.equal("late", Jms.text(got), "the delayed message");
    s.check(System.currentTimeMillis() - sent >= 1000, "it waits for its delay");
    s.equal(late.getJMSMessageID(), got.getJMSMessageID(), "its id");
    s.equal("red", got.getStringProperty("colour"), "its own property");
    s.check(got.propertyExists(JOB) && !got.propertyExists(DELAY), "it names its job and has no delay");
    s.ok("a delay as text");

    Topic topic = session.createTopic(s.name("scheduler.topic"));
    MessageConsumer subscriber = session.createConsumer(topic, JOB + " IS NOT NULL");
    sent = System.currentTimeMillis();
    producer.send(topic, message("news", Map.of(DELAY, 500L)), DeliveryMode.PERSISTENT, 4, HOUR_MS);
    got = subscriber.receive(Jms.COMES_MS);
    s.equal("news", Jms.text(got), "the delayed message of a topic");
    s.check(got.getJMSTimestamp() >= sent + 500, "its timestamp is the time when it was due");
    s.equal(HOUR_MS, got.getJMSExpiration() - got.getJMSTimestamp(), "its time to live");
    s.ok("a topic, and the time to live begins when the message is due");
  }

  private void repeat() throws JMSException {
    Queue queue = queue("repeat");
    MessageConsumer consumer = session.createConsumer(queue);
    long sent = System.currentTimeMillis();
    producer.send(queue, message("again", Map.of(DELAY, 100L, PERIOD, 200L, REPEAT, 3)));
    expectSeries(consumer, 4);
    s.check(System.currentTimeMillis() - sent >= 700, "they wait for their periods");
    s.ok("repetitions");
  }

  private void expectSeries(MessageConsumer consumer, int count) throws JMSException {
    Set<String> ids = new HashSet<>();
    Set<String> jobs = new HashSet<>();
    for (int i = 0; i < count; i++) {
      Message got = consumer.receive(Jms.COMES_MS);
      s.check(got != null && !got.propertyExists(REPEAT), "repetition " + i + " comes without its schedule");
      ids.add(got.getJMSMessageID());
      jobs.add(got.getStringProperty(JOB));
    }
    s.equal(List.of(count, 1), List.of(ids.size(), jobs.size()), "message ids and job ids");
    Jms.nothing(s, consumer, "after the last repetition");
  }

  private void transactions() throws JMSException {
    Queue queue = queue("transactions");
    MessageConsumer consumer = session.createConsumer(queue);
    Session transacted = connection.createSession(true, Session.SESSION_TRANSACTED);
    MessageProducer sender = transacted.createProducer(queue);
    sender.send(message("rolled back", Map.of(DELAY, 1L)));
    transacted.rollback();
    sender.send(message("committed", Map.of(DELAY, 300L)));
    Jms.nothing(s, consumer, "before the commit");
    long committed = System.currentTimeMillis();
    transacted.commit();
    s.equal("committed", Jms.text(consumer.receive(Jms.COMES_MS)), "after the commit");
    s.check(System.currentTimeMillis() - committed >= 300, "the delay begins at the commit");
    s.ok("transactions");
  }

  private void refusal() throws JMSException {
    try {
      producer.send(queue("refused"), message("too often", Map.of(PERIOD, 1L, REPEAT, 1001)));
      s.check(false, "1001 repeats are refused");
    } catch (MessageFormatException e) {
      s.equal("The scheduled repeat value is too large", e.getMessage(), "the refusal");
    }
    s.ok("too many repeats");
  }

  private void manage(String action, Destination replyTo, Map<String, Object> properties) throws JMSException {
    Message request = message("", properties);
    request.setStringProperty(ScheduledMessage.AMQ_SCHEDULER_ACTION, action);
    request.setJMSReplyTo(replyTo);
    producer.send(session.createTopic(ScheduledMessage.AMQ_SCHEDULER_MANAGEMENT_DESTINATION), request);
  }

  private static Map<String, Object> between(long start, long end) {
    return Map.of(
        ScheduledMessage.AMQ_SCHEDULER_ACTION_START_TIME, Long.toString(start),
        ScheduledMessage.AMQ_SCHEDULER_ACTION_END_TIME, Long.toString(end));
  }

  /** Browses and expects the jobs with these texts, in any order. */
  private Map<String, Message> browse(Map<String, Object> range, String... texts) throws JMSException {
    TemporaryQueue replies = session.createTemporaryQueue();
    MessageConsumer consumer = session.createConsumer(replies);
    manage(ScheduledMessage.AMQ_SCHEDULER_ACTION_BROWSE, replies, range);
    Map<String, Message> jobs = new TreeMap<>();
    for (int i = 0; i < texts.length; i++) {
      Message job = consumer.receive(Jms.COMES_MS);
      jobs.put(String.valueOf(Jms.text(job)), job);
    }
    s.equal(List.of(texts), new ArrayList<>(jobs.keySet()), "the jobs");
    Jms.nothing(s, consumer, "further jobs");
    consumer.close();
    return jobs;
  }

  private void management() throws JMSException {
    Queue queue = queue("management");
    long now = System.currentTimeMillis();
    producer.send(queue, message("a", Map.of(DELAY, HOUR_MS)));
    producer.send(queue, message("b", Map.of(DELAY, 3 * HOUR_MS)));
    producer.send(queue, message("c", Map.of(CRON, "0 0 1 1 *", DELAY, 9 * HOUR_MS)));
    Message a = browse(Map.of(), "a", "b", "c").get("a");
    s.equal(HOUR_MS, a.getLongProperty(DELAY), "the delay of a job");
    s.equal("Advisory", a.getJMSType(), "its type");
    s.equal(DeliveryMode.NON_PERSISTENT, a.getJMSDeliveryMode(), "its delivery mode");
    s.equal(queue, ((ActiveMQMessage) a).getOriginalDestination(), "its destination");
    s.ok("browsing");
    manage(ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVE, null, Map.of(JOB, a.getStringProperty(JOB)));
    browse(between(now, now + 4 * HOUR_MS), "b");
    manage(ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVEALL, null, between(now, now + 4 * HOUR_MS));
    browse(Map.of(), "c");
    manage(ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVEALL, null, Map.of());
    browse(Map.of());
    s.ok("removing one job, those of a time, and all");
  }

  private void cron() throws JMSException {
    Queue queue = queue("cron");
    MessageConsumer consumer = session.createConsumer(queue);
    long minute = System.currentTimeMillis() / 60_000;
    producer.send(queue, message("each minute", Map.of(CRON, "* * * * *")));
    Message got = consumer.receive(60_000 + Jms.COMES_MS);
    s.equal("each minute", Jms.text(got), "the message of a cron job");
    s.check(System.currentTimeMillis() / 60_000 > minute, "it waits for the next minute");
    manage(ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVE, null, Map.of(JOB, got.getStringProperty(JOB)));
    browse(Map.of());
    s.ok("cron");
  }

  private void restart() throws Exception {
    Queue queue = queue("restart");
    producer.send(queue, message("kept", Map.of(DELAY, HOUR_MS)));
    producer.send(queue, message("removed", Map.of(DELAY, HOUR_MS)));
    String removed = browse(Map.of(), "kept", "removed").get("removed").getStringProperty(JOB);
    manage(ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVE, null, Map.of(JOB, removed));
    producer.send(queue, message("series", Map.of(DELAY, 0L, PERIOD, 300L, REPEAT, 5)));
    s.await("the series begins", () -> session.createBrowser(queue).getEnumeration().hasMoreElements());
    s.killServer();
    expectSeries(session.createConsumer(queue), 6);
    browse(Map.of(), "kept");
    s.ok("jobs and their removal survive a kill");
  }
}
