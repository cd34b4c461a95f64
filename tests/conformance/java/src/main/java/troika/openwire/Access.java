package troika.openwire;

import static troika.JmsTimeouts.patient;

import java.util.*;
import javax.jms.*;
import org.apache.activemq.ActiveMQConnectionFactory;
import troika.Scenario;

/** Logins from another machine; argument {@code keys}: needed (a user is configured) or ignored (there is none). */
public final class Access {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          boolean needed = s.arg("keys").equals("needed");
          for (String login :
              List.of("ann:sesame", "ann:wrong", "system:manager", "guest:guest", "admin:admin", "")) {
            s.equal(!needed || login.equals("ann:sesame"), isAccepted(s, login), "login " + login);
            s.ok("login " + login);
          }
        });
  }

  static boolean isAccepted(Scenario s, String login) throws Exception {
    String[] parts = login.isEmpty() ? new String[2] : login.split(":");
    try {
      Connection connection =
          patient(new ActiveMQConnectionFactory(parts[0], parts[1], s.openwireUrl())).createConnection();
      connection.start();
      connection.close();
      return true;
    } catch (JMSSecurityException e) {
      s.check(e.getMessage().contains("or password is invalid"), e.getMessage());
      return false;
    }
  }
}
