package troika.mqtt;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static troika.Timeouts.ANSWER_MS;

import com.hivemq.client.mqtt.MqttClient;
import com.hivemq.client.mqtt.MqttClientBuilder;
import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5AsyncClient;
import com.hivemq.client.mqtt.mqtt5.message.connect.Mqtt5Connect;
import com.hivemq.client.mqtt.mqtt5.message.connect.connack.Mqtt5ConnAck;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5PublishBuilder;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import troika.Scenario;

/** A connected client of HiveMQ in version 5. It disconnects from a server that violates the protocol. */
final class HivemqPeer {
  final BlockingQueue<Mqtt5Publish> messages = new LinkedBlockingQueue<>();
  final Mqtt5AsyncClient client;
  final Mqtt5ConnAck connAck;

  HivemqPeer(Scenario s, String id) throws Exception {
    this(builder(s, id, "mqtt"), Mqtt5Connect.builder().build());
  }

  HivemqPeer(MqttClientBuilder builder, Mqtt5Connect connect) throws Exception {
    client = builder.useMqttVersion5().buildAsync();
    client.publishes(MqttGlobalPublishFilter.ALL, messages::add);
    connAck = await(client.connect(connect));
  }

  /** For the port that an argument names. */
  static MqttClientBuilder builder(Scenario s, String id, String port) {
    return MqttClient.builder().identifier(id.isEmpty() ? "" : s.name(id)).transportConfig()
        .serverHost(s.host()).serverPort(Integer.parseInt(s.arg(port)))
        .socketConnectTimeout(ANSWER_MS, MILLISECONDS).mqttConnectTimeout(ANSWER_MS, MILLISECONDS)
        .applyTransportConfig();
  }

  static <T> T await(Future<T> answer) throws Exception {
    return answer.get(ANSWER_MS, MILLISECONDS);
  }

  static Mqtt5PublishBuilder.Complete message(String topic, String text) {
    return Mqtt5Publish.builder().topic(topic).payload(text.getBytes(UTF_8)).qos(MqttQos.AT_LEAST_ONCE);
  }

  static String text(Mqtt5Publish message) {
    return new String(message.getPayloadAsBytes(), UTF_8);
  }

  HivemqPeer subscribe(String filter, MqttQos qos) throws Exception {
    await(client.subscribeWith().topicFilter(filter).qos(qos).send());
    return this;
  }

  void publish(Mqtt5PublishBuilder.Complete message) throws Exception {
    await(client.publish(message.build())).getError().ifPresent(error -> {
      throw new AssertionError(error);
    });
  }

  Mqtt5Publish next() throws InterruptedException {
    return JavaClients.next(messages);
  }
}
