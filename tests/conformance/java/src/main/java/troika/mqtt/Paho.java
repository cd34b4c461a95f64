package troika.mqtt;

import static java.nio.charset.StandardCharsets.UTF_8;
import static troika.Timeouts.ANSWER_MS;
import static troika.mqtt.JavaClients.next;
import static troika.mqtt.JavaClients.words;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import javax.net.ssl.SSLContext;
import org.eclipse.paho.client.mqttv3.MqttClient;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.client.mqttv3.MqttMessage;
import org.eclipse.paho.client.mqttv3.persist.MemoryPersistence;
import org.eclipse.paho.mqttv5.client.IMqttToken;
import org.eclipse.paho.mqttv5.client.MqttAsyncClient;
import org.eclipse.paho.mqttv5.client.MqttCallback;
import org.eclipse.paho.mqttv5.client.MqttConnectionOptions;
import org.eclipse.paho.mqttv5.client.MqttDisconnectResponse;
import org.eclipse.paho.mqttv5.common.MqttException;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;
import org.eclipse.paho.mqttv5.common.packet.UserProperty;
import troika.Certificates;
import troika.Scenario;

/** The steps of Paho's clients for versions 3 and 5. */
final class Paho {
  private final Scenario s;

  Paho(Scenario s) {
    this.s = s;
  }

  void run(JavaClients steps) throws Exception {
    steps.step("Paho: 3.1", "[0, 1]", () -> roundTrip(3, "tcp", "mqtt", 1), "mosquitto", "rabbitmq", "activemq");
    steps.step("Paho: 3.1.1 with QoS 2", "[0, 1, 2]", () -> roundTrip(4, "tcp", "mqtt", 2), "mosquitto", "activemq");
    steps.step("Paho: WebSocket", "[0, 1]", () -> roundTrip(4, "ws", "web_mqtt", 1), "rabbitmq", "activemq");
    steps.step("Paho: TLS", "[0, 1, 2]", () -> roundTrip(4, "ssl", "mqtts", 2));
    steps.step("Paho: a session of 5", "true one text/plain unit=C, two text/plain unit=C", this::session,
        "mosquitto", "rabbitmq");
  }

  private String url(String scheme, String port) {
    return scheme + "://" + s.host() + ":" + s.arg(port) + (scheme.equals("ws") ? "/ws" : "");
  }

  private Object roundTrip(int level, String scheme, String port, int highestQos) throws Exception {
    MqttConnectOptions options = new MqttConnectOptions();
    options.setMqttVersion(level);
    options.setConnectionTimeout(ANSWER_MS / 1000);
    if (scheme.equals("ssl")) {
      SSLContext tls = SSLContext.getInstance("TLS");
      tls.init(null, new Certificates(s).trust(), null);
      options.setSocketFactory(tls.getSocketFactory());
    }
    MqttClient client = new MqttClient(url(scheme, port), s.name("java-" + scheme + level), new MemoryPersistence());
    client.setTimeToWait(ANSWER_MS);
    client.connect(options);
    BlockingQueue<MqttMessage> messages = new LinkedBlockingQueue<>();
    String own = s.name("java/" + scheme + level);
    client.subscribe(own, highestQos, (topic, message) -> messages.add(message));
    List<Integer> seen = new ArrayList<>();
    for (int qos = 0; qos <= highestQos; qos++) {
      client.publish(own, new byte[5_000], qos, false);
      MqttMessage message = next(messages);
      s.equal(new byte[5_000], message.getPayload(), "the payload");
      seen.add(message.getQos());
    }
    client.disconnect(0);
    return seen;
  }

  /** This client replaces a repeated topic by an alias. */
  private Object session() throws Exception {
    String topic = s.name("java/session");
    Device5 reader = new Device5("java-reader");
    reader.client.subscribe(topic, 1).waitForCompletion(ANSWER_MS);
    reader.client.disconnect(0).waitForCompletion(ANSWER_MS);
    Device5 writer = new Device5("java-writer");
    for (String text : List.of("one", "two")) {
      MqttProperties properties = new MqttProperties();
      properties.setContentType("text/plain");
      properties.setUserProperties(List.of(new UserProperty("unit", "C")));
      var message = new org.eclipse.paho.mqttv5.common.MqttMessage(text.getBytes(UTF_8), 1, false, properties);
      writer.client.publish(topic, message).waitForCompletion(ANSWER_MS);
    }
    reader = new Device5("java-reader");
    return words(reader.isPresent, next(reader.messages) + ",", next(reader.messages));
  }

  /** A client of version 5 with a session that stays. */
  private final class Device5 implements MqttCallback {
    final BlockingQueue<String> messages = new LinkedBlockingQueue<>();
    final MqttAsyncClient client;
    final boolean isPresent;

    Device5(String id) throws MqttException {
      var persistence = new org.eclipse.paho.mqttv5.client.persist.MemoryPersistence();
      client = new MqttAsyncClient(url("tcp", "mqtt"), s.name(id), persistence);
      client.setCallback(this);
      MqttConnectionOptions options = new MqttConnectionOptions();
      options.setConnectionTimeout(ANSWER_MS / 1000);
      options.setCleanStart(false);
      options.setSessionExpiryInterval(600L);
      IMqttToken connected = client.connect(options);
      connected.waitForCompletion(ANSWER_MS);
      isPresent = connected.getSessionPresent();
    }

    @Override
    public void messageArrived(String topic, org.eclipse.paho.mqttv5.common.MqttMessage message) {
      UserProperty first = message.getProperties().getUserProperties().get(0);
      messages.add(words(new String(message.getPayload(), UTF_8), message.getProperties().getContentType(),
          first.getKey() + "=" + first.getValue()));
    }

    @Override
    public void disconnected(MqttDisconnectResponse response) {
      messages.add(response.toString());
    }

    @Override
    public void mqttErrorOccurred(MqttException error) {
      messages.add(error.toString());
    }

    @Override
    public void deliveryComplete(IMqttToken token) {}

    @Override
    public void connectComplete(boolean isReconnect, String uri) {}

    @Override
    public void authPacketArrived(int code, MqttProperties properties) {}
  }
}
