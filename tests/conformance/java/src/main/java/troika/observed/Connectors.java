package troika.observed;

import static java.nio.charset.StandardCharsets.UTF_8;
import static troika.JmsTimeouts.patient;

import java.io.File;
import java.io.InputStream;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.WebSocket;
import java.security.KeyStore;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import javax.jms.JMSException;
import javax.jms.JMSSecurityException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.net.SocketFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQSslConnectionFactory;
import troika.observed.Observer.Step;

/** The transports, users and defaults of {@code activemq/jaas/activemq.xml}. {@code key_store} has its certificate. */
public final class Connectors {
  private static final String CONNECT = "CONNECT\naccept-version:1.2\nhost:localhost\nlogin:ann\npasscode:sesame\n\n\0";

  private Connectors() {}

  public static void main(String[] argv) {
    Observer.run(argv, steps -> {
      transports(steps);
      users(steps);
      defaults(steps);
    });
  }

  private static void transports(Map<String, Step> steps) {
    steps.put("OpenWire with TLS", o -> {
      ActiveMQSslConnectionFactory factory =
          patient(new ActiveMQSslConnectionFactory("ssl://" + address(o, "openwires")));
      factory.setKeyAndTrustManagers(null, trust(o), null);
      return sendWith(o, factory, "ssl");
    });
    steps.put("OpenWire at auto",
        o -> sendWith(o, patient(new ActiveMQConnectionFactory("tcp://" + address(o, "auto"))), "a"));
    steps.put("STOMP to JMS", o -> stomp(o, SocketFactory.getDefault(), "stomp"));
    steps.put("STOMP at auto", o -> stomp(o, SocketFactory.getDefault(), "auto"));
    steps.put("STOMP with TLS", o -> {
      SSLContext context = SSLContext.getInstance("TLS");
      context.init(null, trust(o), null);
      return stomp(o, context.getSocketFactory(), "stomps");
    });
    steps.put("STOMP over WebSocket", Connectors::webSocket);
  }

  private static String address(Observer o, String port) {
    return o.s.host() + ":" + o.s.arg(port);
  }

  private static TrustManager[] trust(Observer o) throws Exception {
    TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
    factory.init(KeyStore.getInstance(new File(o.s.arg("key_store")), "password".toCharArray()));
    return factory.getTrustManagers();
  }

  private static Object sendWith(Observer o, ActiveMQConnectionFactory factory, String queue) throws JMSException {
    factory.setUserName("ann");
    factory.setPassword("sesame");
    new Observer(o.s, factory).send(queue, "m");
    return o.texts(o.consume(queue), 1);
  }

  private static String sendFrame(String queue) {
    return "SEND\ndestination:/queue/" + queue + "\npersistent:true\ntype:t\ncolour:red\n\nm\0";
  }

  private static Object stomp(Observer o, SocketFactory sockets, String port) throws Exception {
    try (Socket socket = sockets.createSocket(o.s.host(), Integer.parseInt(o.s.arg(port)))) {
      socket.getOutputStream().write(CONNECT.getBytes(UTF_8));
      InputStream in = socket.getInputStream();
      StringBuilder answer = new StringBuilder();
      for (int next = in.read(); next > 0; next = in.read()) {
        answer.append((char) next);
      }
      socket.getOutputStream().write(sendFrame(port).getBytes(UTF_8));
      return List.of(answer.toString().split("\n")[0], o.details(o.consume(port), 1));
    }
  }

  private static Object webSocket(Observer o) throws Exception {
    CompletableFuture<String> answer = new CompletableFuture<>();
    WebSocket.Listener listener = new WebSocket.Listener() {
      @Override
      public CompletionStage<?> onText(WebSocket socket, CharSequence text, boolean isLast) {
        answer.complete(text.toString().split("\n")[0]);
        return null;
      }
    };
    WebSocket socket = HttpClient.newHttpClient().newWebSocketBuilder().subprotocols("v12.stomp")
        .buildAsync(URI.create("ws://" + address(o, "stomp_ws") + "/"), listener).get();
    socket.sendText(CONNECT, true).get();
    String connected = answer.get();
    socket.sendText(sendFrame("ws"), true).get();
    return List.of(socket.getSubprotocol(), connected, o.details(o.consume("ws"), 1));
  }

  private static void users(Map<String, Step> steps) {
    String[][] logins = {{"ann", "sesame"}, {"ann", "wrong"}, {"bob", "builder"}, {"eve", "sesame"}, {null, null}};
    for (String[] login : logins) {
      steps.put("JAAS user " + login[0] + " with " + login[1], o -> {
        o.send("rights", "m");
        String done = "";
        try {
          Observer user =
              new Observer(o.s, patient(new ActiveMQConnectionFactory(login[0], login[1], o.s.openwireUrl())));
          user.send("rights", "m");
          done = "writes, ";
          user.consume("rights").close();
          return done + "reads";
        } catch (JMSSecurityException e) {
          return done + e.getMessage();
        }
      });
    }
  }

  private static void defaults(Map<String, Step> steps) {
    steps.put("a policy as a bean, with a name from a property file", o -> {
      o.sendRanked("gr\u00fcn", 1, 9);
      return o.texts(o.consume("gr\u00fcn"), 2);
    });
    steps.put("the default virtual topics", o -> {
      MessageConsumer consumer = o.consume("Consumer.a.VirtualTopic.news");
      o.send("topic://VirtualTopic.news", "m");
      return o.details(consumer, 1);
    });
    steps.put("useMirroredQueues", o -> {
      MessageConsumer mirror = o.consume("topic://VirtualTopic.Mirror.work");
      MessageConsumer collector = o.consume("Consumer.a.VirtualTopic.Mirror.work");
      o.send("work", "m");
      return List.of(o.details(mirror, 1), o.texts(collector, 1), o.texts(o.consume("work"), 1));
    });
    steps.put("zeroExpirationOverride", o -> {
      o.send("stamped", "m");
      Message message = o.take(o.consume("stamped"), 1).get(0);
      return message.getJMSExpiration() - message.getJMSTimestamp();
    });
  }
}
