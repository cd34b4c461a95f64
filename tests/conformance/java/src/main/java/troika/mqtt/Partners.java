package troika.mqtt;

import static com.hivemq.client.mqtt.datatypes.MqttQos.AT_LEAST_ONCE;
import static java.nio.charset.StandardCharsets.UTF_8;
import static troika.JmsTimeouts.patient;
import static troika.Timeouts.ANSWER_MS;
import static troika.mqtt.HivemqPeer.await;
import static troika.mqtt.HivemqPeer.builder;
import static troika.mqtt.HivemqPeer.message;
import static troika.mqtt.HivemqPeer.text;
import static troika.mqtt.JavaClients.next;
import static troika.mqtt.JavaClients.words;

import com.hivemq.client.mqtt.mqtt3.Mqtt3AsyncClient;
import com.hivemq.client.mqtt.mqtt3.message.publish.Mqtt3Publish;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.DeliveryMode;
import javax.jms.JMSException;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.Topic;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import troika.Scenario;

/** The steps in which messages pass between HiveMQ's client and those of ActiveMQ and RocketMQ. */
final class Partners {
  private final Scenario s;
  private final Session jms;
  private final MessageProducer producer;
  private final BlockingQueue<Mqtt3Publish> messages = new LinkedBlockingQueue<>();
  /** Of version 3.1.1, because ActiveMQ lacks 5. */
  private final Mqtt3AsyncClient device;

  Partners(Scenario s) throws Exception {
    this.s = s;
    Connection connection = patient(new ActiveMQConnectionFactory(s.openwireUrl())).createConnection();
    connection.start();
    jms = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    producer = jms.createProducer(null);
    device = builder(s, "partner", "mqtt").useMqttVersion3().buildAsync();
    await(device.connect());
    await(device.subscribeWith().topicFilter("jms/out/#").qos(AT_LEAST_ONCE).callback(messages::add).send());
  }

  void run(JavaClients steps) throws Exception {
    steps.step("to JMS", "topic://jms.in.v1/0 hello 2 1", this::toJms, "activemq");
    steps.step("to a virtual topic", "hello hello", this::toVirtualTopic, "activemq");
    steps.step("from JMS", "jms/out/v1.0 grün", this::fromJms, "activemq");
    steps.step("the QoS of messages from JMS", "AT_LEAST_ONCE AT_MOST_ONCE", this::qosFromJms, "activemq");
    steps.step("a map from JMS", "{\"n\":7}", this::mapFromJms, "activemq");
    steps.step("a retained message from JMS", "on true", this::retainedFromJms, "activemq");
    steps.step("a request to JMS", "ask c-1 C; answer c-1", this::askJms);
    steps.step("to RocketMQ and back", "ask mq.ask C; answer answer unit F", this::rocketmq);
  }

  private void publish(String topic) throws Exception {
    await(device.publishWith().topic(topic).qos(AT_LEAST_ONCE).payload("hello".getBytes(UTF_8)).send());
  }

  private static String body(Message message) throws JMSException {
    byte[] bytes = new byte[(int) ((BytesMessage) message).getBodyLength()];
    ((BytesMessage) message).readBytes(bytes);
    return new String(bytes, UTF_8);
  }

  private Object toJms() throws Exception {
    MessageConsumer consumer = jms.createConsumer(jms.createTopic("jms.in.*"));
    publish("jms/in/v1.0");
    Message message = consumer.receive(ANSWER_MS);
    return words(message.getJMSDestination(), body(message), message.getJMSDeliveryMode(),
        message.getObjectProperty("ActiveMQ.MQTT.QoS"));
  }

  private Object toVirtualTopic() throws Exception {
    MessageConsumer first = jms.createConsumer(jms.createQueue("Consumer.A.VirtualTopic.Readings"));
    MessageConsumer second = jms.createConsumer(jms.createQueue("Consumer.B.VirtualTopic.Readings"));
    publish("VirtualTopic/Readings");
    return words(body(first.receive(ANSWER_MS)), body(second.receive(ANSWER_MS)));
  }

  private Mqtt3Publish passed(Message message, int deliveryMode) throws Exception {
    producer.send(jms.createTopic("jms.out.v1/0"), message, deliveryMode, 4, 0);
    return next(messages);
  }

  private Object fromJms() throws Exception {
    Mqtt3Publish message = passed(jms.createTextMessage("grün"), DeliveryMode.PERSISTENT);
    return words(message.getTopic(), new String(message.getPayloadAsBytes(), UTF_8));
  }

  private Object qosFromJms() throws Exception {
    return words(passed(jms.createTextMessage("kept"), DeliveryMode.PERSISTENT).getQos(),
        passed(jms.createTextMessage("passing"), DeliveryMode.NON_PERSISTENT).getQos());
  }

  private Object mapFromJms() throws Exception {
    MapMessage map = jms.createMapMessage();
    map.setInt("n", 7);
    return new String(passed(map, DeliveryMode.PERSISTENT).getPayloadAsBytes(), UTF_8);
  }

  private Object retainedFromJms() throws Exception {
    Message state = jms.createTextMessage("on");
    state.setBooleanProperty("ActiveMQ.Retain", true);
    producer.send(jms.createTopic("jms.lamp"), state);
    await(device.subscribeWith().topicFilter("jms/lamp").qos(AT_LEAST_ONCE).callback(messages::add).send());
    Mqtt3Publish message = next(messages);
    return words(new String(message.getPayloadAsBytes(), UTF_8), message.isRetain());
  }

  private Object askJms() throws Exception {
    MessageConsumer requests = jms.createConsumer(jms.createTopic("jms.ask"), "unit = 'C'");
    HivemqPeer asking = new HivemqPeer(s, "asks-jms").subscribe("jms/answers", AT_LEAST_ONCE);
    for (String unit : List.of("F", "C")) {
      asking.publish(message("jms/ask", "ask").responseTopic("jms/answers").correlationData("c-1".getBytes(UTF_8))
          .userProperties().add("unit", unit).applyUserProperties());
    }
    Message asked = requests.receive(ANSWER_MS);
    Message reply = jms.createTextMessage("answer");
    reply.setJMSCorrelationID(asked.getJMSCorrelationID());
    producer.send((Topic) asked.getJMSReplyTo(), reply);
    Mqtt5Publish answer = asking.next();
    return words(body(asked), asked.getJMSCorrelationID(), asked.getStringProperty("unit")) + "; "
        + words(text(answer), UTF_8.decode(answer.getCorrelationData().orElseThrow()));
  }

  /** RocketMQ's topics are exchanges, and their tags are keys. */
  private Object rocketmq() throws Exception {
    DefaultMQProducer sender = new DefaultMQProducer("PG_mqtt");
    sender.setNamesrvAddr(s.nameserver());
    sender.start();
    // The first message creates a topic.
    for (String topic : List.of("Requests", "Replies")) sender.send(rocketmqMessage(topic, "first"));
    operate("binding add amq.topic Requests --to-exchange --key mq.ask");
    operate("binding add Replies amq.topic --to-exchange --key answer");
    HivemqPeer asking = new HivemqPeer(s, "asks-rocketmq").subscribe("answer", AT_LEAST_ONCE);
    asking.publish(message("mq/ask", "ask").userProperties().add("unit", "C").applyUserProperties());
    MessageExt asked = pulled("Requests", "mq.ask");
    var reply = rocketmqMessage("Replies", "answer");
    reply.putUserProperty("unit", "F");
    sender.send(reply);
    Mqtt5Publish answer = asking.next();
    var unit = answer.getUserProperties().asList().stream().filter(it -> it.getName().toString().equals("unit"));
    return words(new String(asked.getBody(), UTF_8), asked.getTags(), asked.getProperty("unit")) + "; "
        + words(answer.getTopic(), text(answer), "unit", unit.findFirst().orElseThrow().getValue());
  }

  private void operate(String words) throws Exception {
    System.out.println("OPERATE " + words);
    s.equal("DONE", s.line(), "the harness's answer");
  }

  private static org.apache.rocketmq.common.message.Message rocketmqMessage(String topic, String tag) {
    return new org.apache.rocketmq.common.message.Message(topic, tag, tag.getBytes(UTF_8));
  }

  /** This consumer needs no rebalance, so it is the quickest. */
  @SuppressWarnings("deprecation")
  private MessageExt pulled(String topic, String tag) throws Exception {
    DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("CG_mqtt");
    consumer.setNamesrvAddr(s.nameserver());
    consumer.start();
    List<MessageExt> found = new ArrayList<>();
    s.await("the request", () -> {
      for (MessageQueue queue : consumer.fetchSubscribeMessageQueues(topic)) {
        List<MessageExt> some = consumer.pull(queue, tag, 0, 32).getMsgFoundList();
        if (some != null) found.addAll(some);
      }
      return !found.isEmpty();
    });
    return found.get(0);
  }
}
