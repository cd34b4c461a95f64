package troika;

import java.io.IOException;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;

/** The scheduled messages of a load. Each job is due several times, and each time has an id, like a message. */
public final class RepeatingJobs {
  /** The ids of a job. Those after its repetitions show that it was due too often. */
  public static final int IDS = 100;

  private static final int TIMES = 4;
  private static final long PERIOD_MS = 250;

  private RepeatingJobs() {}

  public static void schedule(Session session, MessageProducer producer, long first, Lines published)
      throws JMSException, IOException {
    Message job = session.createTextMessage(String.valueOf(first));
    job.setLongProperty("AMQ_SCHEDULED_PERIOD", PERIOD_MS);
    job.setIntProperty("AMQ_SCHEDULED_REPEAT", TIMES - 1);
    published.write("j " + first + " " + TIMES + " " + PERIOD_MS);
    producer.send(job);
    for (long id = first; id < first + TIMES; id++) published.write("c " + id);
  }

  /** The id of any message of a load. The JMSMessageID of a repetition ends with its number, from 1. */
  public static String id(Message m) throws JMSException {
    String text = ((TextMessage) m).getText().trim();
    if (!m.propertyExists("scheduledJobId")) return text;
    String id = m.getJMSMessageID();
    return String.valueOf(Long.parseLong(text) + Long.parseLong(id.substring(id.lastIndexOf(':') + 1)) - 1);
  }

  /** The record of a delivery. For a repetition, a second line has the time when it was due. */
  public static String delivery(Message m) throws JMSException {
    String line = "d " + id(m) + (m.getJMSRedelivered() ? " 1" : " 0");
    if (!m.propertyExists("scheduledJobId")) return line;
    return line + "\nf " + id(m) + " " + m.getLongProperty("JMSActiveMQBrokerInTime");
  }
}
