package troika.mqtt;

import static com.hivemq.client.mqtt.datatypes.MqttQos.AT_LEAST_ONCE;
import static com.hivemq.client.mqtt.datatypes.MqttQos.EXACTLY_ONCE;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static troika.Timeouts.ANSWER_MS;
import static troika.mqtt.HivemqPeer.await;
import static troika.mqtt.HivemqPeer.builder;
import static troika.mqtt.HivemqPeer.message;
import static troika.mqtt.HivemqPeer.text;
import static troika.mqtt.JavaClients.next;
import static troika.mqtt.JavaClients.words;

import com.hivemq.client.mqtt.MqttClientBuilder;
import com.hivemq.client.mqtt.mqtt3.Mqtt3AsyncClient;
import com.hivemq.client.mqtt.mqtt3.message.publish.Mqtt3Publish;
import com.hivemq.client.mqtt.mqtt5.exceptions.Mqtt5DisconnectException;
import com.hivemq.client.mqtt.mqtt5.message.connect.Mqtt5Connect;
import com.hivemq.client.mqtt.mqtt5.message.disconnect.Mqtt5DisconnectReasonCode;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import troika.Scenario;

/** The steps of HiveMQ's client. */
final class Hivemq {
  private static final Mqtt5Connect PLAIN = Mqtt5Connect.builder().build();
  private static final Mqtt5Connect KEPT = Mqtt5Connect.builder().cleanStart(false).sessionExpiryInterval(600).build();

  private final Scenario s;

  Hivemq(Scenario s) {
    this.s = s;
  }

  void run(JavaClients steps) throws Exception {
    steps.step("HiveMQ: 3.1.1", "AT_LEAST_ONCE 3", this::version3, "mosquitto", "rabbitmq", "activemq");
    steps.step("HiveMQ: what the server offers", "true EXACTLY_ONCE true true true true", this::offers,
        "mosquitto", "rabbitmq");
    steps.step("HiveMQ: WebSocket", "50000", this::webSocket, "rabbitmq");
    steps.step("HiveMQ: a small Receive Maximum", "100 in order", this::flowControl, "mosquitto", "rabbitmq");
    steps.step("HiveMQ: a takeover, and a will on request", "SESSION_TAKEN_OVER gone", this::endings,
        "mosquitto", "rabbitmq");
    steps.step("HiveMQ: QoS 2 through kill -9", "200 in order", this::crash);
  }

  private Object version3() throws Exception {
    Mqtt3AsyncClient client = builder(s, "hive-3", "mqtt").useMqttVersion3().buildAsync();
    BlockingQueue<Mqtt3Publish> messages = new LinkedBlockingQueue<>();
    await(client.connect());
    await(client.subscribeWith().topicFilter(s.name("hive/3")).qos(AT_LEAST_ONCE).callback(messages::add).send());
    await(client.publishWith().topic(s.name("hive/3")).qos(AT_LEAST_ONCE).payload(new byte[3]).send());
    Mqtt3Publish message = next(messages);
    return words(message.getQos(), message.getPayloadAsBytes().length);
  }

  private Object offers() throws Exception {
    var connAck = new HivemqPeer(s, "").connAck;
    var offer = connAck.getRestrictions();
    return words(connAck.getAssignedClientIdentifier().isPresent(), offer.getMaximumQos(), offer.isRetainAvailable(),
        offer.isWildcardSubscriptionAvailable(), offer.isSharedSubscriptionAvailable(),
        offer.areSubscriptionIdentifiersAvailable());
  }

  private Object webSocket() throws Exception {
    MqttClientBuilder web = builder(s, "hive-web", "web_mqtt").webSocketConfig().serverPath("ws")
        .handshakeTimeout(ANSWER_MS, MILLISECONDS).applyWebSocketConfig();
    HivemqPeer peer = new HivemqPeer(web, PLAIN).subscribe(s.name("hive/web"), AT_LEAST_ONCE);
    peer.publish(message(s.name("hive/web"), "x".repeat(50_000)));
    return text(peer.next()).length();
  }

  private Object flowControl() throws Exception {
    Mqtt5Connect narrow = Mqtt5Connect.builder().restrictions().receiveMaximum(3).applyRestrictions().build();
    HivemqPeer reader = new HivemqPeer(builder(s, "hive-narrow", "mqtt"), narrow);
    reader.subscribe(s.name("hive/many"), AT_LEAST_ONCE);
    HivemqPeer writer = new HivemqPeer(s, "hive-many");
    for (int n = 0; n < 100; n++) writer.client.publish(message(s.name("hive/many"), "" + n).build());
    return numbers(reader, 0, 100) + " in order";
  }

  /** Returns the first number that has not come in its turn. */
  private static int numbers(HivemqPeer reader, int from, int end) throws Exception {
    int next = from;
    while (next < end && text(reader.next()).equals("" + next)) next++;
    return next;
  }

  private Object endings() throws Exception {
    HivemqPeer watcher = new HivemqPeer(s, "hive-watcher").subscribe(s.name("hive/will"), AT_LEAST_ONCE);
    BlockingQueue<Throwable> ends = new LinkedBlockingQueue<>();
    new HivemqPeer(builder(s, "hive-twice", "mqtt").addDisconnectedListener(end -> ends.add(end.getCause())), PLAIN);
    Mqtt5Publish will = message(s.name("hive/will"), "gone").build();
    var second = new HivemqPeer(builder(s, "hive-twice", "mqtt"), Mqtt5Connect.builder().willPublish(will).build());
    Throwable end = next(ends);
    await(second.client.disconnectWith().reasonCode(Mqtt5DisconnectReasonCode.DISCONNECT_WITH_WILL_MESSAGE).send());
    return words(end instanceof Mqtt5DisconnectException told ? told.getMqttMessage().getReasonCode() : "closed",
        text(watcher.next()));
  }

  /** The clients themselves reconnect, and repeat what is unfinished. */
  private Object crash() throws Exception {
    String topic = s.name("hive/meter");
    HivemqPeer reader = reconnecting("hive-meter-reader").subscribe(topic, EXACTLY_ONCE);
    HivemqPeer writer = reconnecting("hive-meter");
    for (int n = 0; n < 200; n++) writer.client.publish(message(topic, "" + n).qos(EXACTLY_ONCE).build());
    int before = numbers(reader, 0, 10);
    s.killServer();
    return numbers(reader, before, 200) + " in order";
  }

  private HivemqPeer reconnecting(String id) throws Exception {
    return new HivemqPeer(builder(s, id, "mqtt").automaticReconnect().initialDelay(200, MILLISECONDS)
        .maxDelay(500, MILLISECONDS).applyAutomaticReconnect(), KEPT);
  }
}
