package troika.openwire;

import static troika.JmsTimeouts.patient;

import java.util.concurrent.atomic.AtomicReference;
import javax.jms.Connection;
import javax.jms.JMSException;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;
import troika.Scenario;
import troika.Tokens;

/** OpenWire cannot renew a token. An idle consumer learns why its connection ends. */
public final class TokenExpiry {
  public static void main(String[] argv) {
    Scenario.run(argv, TokenExpiry::run);
  }

  private static void run(Scenario s) throws Exception {
    AtomicReference<String> errors = new AtomicReference<>("");
    for (long seconds = 3; ; seconds *= 2) {
      long end = System.currentTimeMillis() + 1000 * (seconds - 1);
      try {
        Connection connection = patient(new ActiveMQConnectionFactory(s.openwireUrl()))
            .createConnection("any", Tokens.of(Tokens.ALL, seconds));
        connection.setExceptionListener(error -> errors.updateAndGet(before -> before + error));
        connection.start();
        Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        session.createConsumer(session.createQueue(s.name("expiring"))).setMessageListener(message -> { });
        break;
      } catch (JMSException refused) {
        // The machine is too busy for so short a life.
        s.check(System.currentTimeMillis() >= end, refused.toString());
      }
    }
    s.await("the reason of the end", () -> errors.get().contains("credential expired"));
    s.ok("an idle consumer ends with its token");
  }
}
