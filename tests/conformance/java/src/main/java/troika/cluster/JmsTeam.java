package troika.cluster;

import static troika.JmsTimeouts.patient;

import java.util.stream.Collectors;
import javax.jms.Connection;
import javax.jms.JMSException;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQMessageProducer;
import org.apache.activemq.AsyncCallback;

/** A {@link Team} with ActiveMQ's client and {@code failover:}. It enters the home of its user. */
public final class JmsTeam extends Team {
  public static void main(String[] argv) {
    Steps.serve(new JmsTeam());
  }

  private Connection open() throws JMSException {
    String urls = hosts.stream().map(host -> "tcp://" + host + ":61616").collect(Collectors.joining(","));
    String url = "failover:(" + urls + ")?maxReconnectDelay=" + RETRY_MS;
    Connection c = patient(new ActiveMQConnectionFactory(user(), secret(), url)).createConnection();
    c.start();
    return c;
  }

  @Override
  void startConsumer() throws JMSException {
    Session session = open().createSession(false, Session.AUTO_ACKNOWLEDGE);
    session.createConsumer(session.createQueue(ORDERS)).setMessageListener(message -> {
      try {
        receive(((TextMessage) message).getText());
      } catch (JMSException e) {
        throw new IllegalStateException(e);
      }
    });
  }

  @Override
  Producer connect() throws JMSException {
    Connection c = open();
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    ActiveMQMessageProducer producer = (ActiveMQMessageProducer) session.createProducer(session.createQueue(ORDERS));
    return new Producer((number, text) -> producer.send(session.createTextMessage(text), new AsyncCallback() {
      @Override
      public void onSuccess() {
        answered(number, Answer.CONFIRMED);
      }

      @Override
      public void onException(JMSException e) {
        answered(number, Answer.FAILED);
      }
    }), c::close);
  }
}
