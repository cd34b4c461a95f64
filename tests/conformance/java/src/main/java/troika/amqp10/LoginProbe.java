package troika.amqp10;

import static java.nio.charset.StandardCharsets.UTF_8;
import static troika.JmsTimeouts.patient;
import static troika.amqp10.Amqp10Timeouts.patientJms;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import javax.jms.Connection;
import javax.jms.ConnectionFactory;
import javax.jms.JMSException;
import javax.jms.JMSSecurityException;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import troika.Scenario;

/**
 * The clients of OpenWire and AMQP 1.0 for {@code logins.py}, which finds its port in the file {@code login-probe}.
 *
 * <p>A request is a line with a URL, a user, a password and a queue, separated by tabs. The answer says whether a
 * message could be sent.
 */
public final class LoginProbe {
  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      try (ServerSocket listener = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
        Files.writeString(Path.of(s.arg("tls")).resolveSibling("login-probe"), "" + listener.getLocalPort());
        System.out.println("READY");
        try (Socket socket = listener.accept()) {
          BufferedReader requests = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
          PrintWriter answers = new PrintWriter(socket.getOutputStream(), true, UTF_8);
          for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            String[] fields = line.split("\t");
            answers.println(attempt(factory(fields[0]), fields[1], fields[2], fields[3]));
          }
        }
      }
    });
  }

  private static ConnectionFactory factory(String url) {
    if (url.startsWith("amqp:")) {
      return patientJms(new JmsConnectionFactory(url));
    }
    return patient(new ActiveMQConnectionFactory(url));
  }

  private static String attempt(ConnectionFactory factory, String user, String password, String queue)
      throws JMSException {
    String refusal = "login refused";
    try (Connection connection = factory.createConnection(user, password)) {
      connection.start();
      Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
      refusal = "refused";
      session.createProducer(session.createQueue(queue)).send(session.createTextMessage("text"));
      return "allowed";
    } catch (JMSSecurityException refused) {
      return refusal;
    } catch (JMSException other) {
      return other.toString().replace('\n', ' ');
    }
  }
}
