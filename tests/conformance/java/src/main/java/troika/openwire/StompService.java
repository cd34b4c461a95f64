package troika.openwire;

import static troika.JmsTimeouts.patient;
import static troika.Timeouts.ANSWER_MS;

import java.util.Arrays;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TemporaryQueue;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;
import troika.Scenario;

/** Checks the text, the bytes and the map that `stomp_to_jms.py` sends, and answers each with the same, compressed. */
public final class StompService {
  private StompService() {}

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      ActiveMQConnectionFactory factory = patient(new ActiveMQConnectionFactory(s.openwireUrl()));
      factory.setUseCompression(true);
      Connection connection = factory.createConnection();
      connection.start();
      Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
      MessageConsumer consumer = session.createConsumer(session.createQueue(s.name("stomp.service")));
      MessageProducer producer = session.createProducer(null);
      System.out.println("READY");
      for (int n = 0; n < 3; n++) {
        // The harness starts the client only now.
        Message request = consumer.receive(2 * ANSWER_MS);
        s.check(request != null && request.getJMSReplyTo() instanceof TemporaryQueue, "a request");
        s.equal("gr\u00fcn", request.getStringProperty("colour"), "property");
        s.equal(8, request.getJMSPriority(), "priority");
        Message reply = replyTo(s, session, request, n);
        reply.setJMSCorrelationID(request.getJMSCorrelationID());
        reply.setIntProperty("n", 3);
        producer.send(request.getJMSReplyTo(), reply);
      }
      connection.close();
      s.ok("answered");
    });
  }

  private static Message replyTo(Scenario s, Session session, Message request, int n) throws Exception {
    if (n == 0) {
      return session.createTextMessage(((TextMessage) request).getText());
    }
    if (n == 1) {
      byte[] bytes = new byte[(int) ((BytesMessage) request).getBodyLength()];
      ((BytesMessage) request).readBytes(bytes);
      s.equal("[0, -1]", Arrays.toString(bytes), "bytes");
      BytesMessage reply = session.createBytesMessage();
      reply.writeBytes(bytes);
      return reply;
    }
    s.equal(5L, ((MapMessage) request).getObject("n"), "entry");
    MapMessage reply = session.createMapMessage();
    reply.setLong("n", 5);
    return reply;
  }
}
