package troika.openwire;

import static troika.JmsTimeouts.patient;

import java.util.*;
import javax.jms.Connection;
import org.apache.activemq.ActiveMQConnectionFactory;
import troika.Scenario;

/** As long as no user is configured, local clients get in whatever they say, as with ActiveMQ; see {@link Access}. */
public final class Credentials {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          for (String login : List.of("admin:admin", "admin:password", "guest:secret", "system:manager")) {
            String[] parts = login.split(":");
            Connection c =
                patient(new ActiveMQConnectionFactory(parts[0], parts[1], s.openwireUrl())).createConnection();
            c.start();
            c.close();
            s.ok(login);
          }
          patient(new ActiveMQConnectionFactory(s.openwireUrl())).createConnection().close();
          s.ok("no credentials");
        });
  }
}
