package troika.amqp10;

import static java.nio.charset.StandardCharsets.UTF_8;
import static troika.amqp10.JmsPeer.next;
import static troika.amqp10.JmsPeer.take;
import static troika.amqp10.JmsPeer.text;
import static troika.amqp10.Steps.words;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import javax.jms.BytesMessage;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.ObjectMessage;
import javax.jms.Queue;
import javax.jms.StreamMessage;
import javax.jms.TemporaryQueue;
import javax.jms.TextMessage;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import troika.Scenario;

/** The steps of {@link QpidJms} in which messages pass to a second client, also of OpenWire and RocketMQ. */
final class QpidPartners {
  private static final String TYPES = "text grün🙂, bytes [0, -1], map {n=7, s=x}, stream 5 true, object thing, empty";
  private static final String FIELDS = "ask kind c-1 7 2 true 5 grün true; answer c-1";

  private QpidPartners() {}

  /** What a sender and a receiver do. */
  private interface Exchange {
    String between(JmsPeer sender, JmsPeer receiver) throws Exception;
  }

  static void run(Steps<JmsPeer> steps) throws Exception {
    inAllDirections(steps, "message types", TYPES, QpidPartners::types);
    inAllDirections(steps, "request and reply", FIELDS, QpidPartners::requestAndReply);
    steps.compared("one durable subscription for both protocols", "[missed]", QpidPartners::durable);
    steps.own("a request to RocketMQ", "ask grün c-1 address://Replies/T; answer c-1", QpidPartners::rocketmq);
  }

  /** ActiveMQ converts messages for OpenWire only at the port {@code auto}. */
  private static void inAllDirections(Steps<JmsPeer> steps, String name, String expected, Exchange exchange)
      throws Exception {
    steps.compared(name, expected, peer -> {
      try (JmsPeer other = JmsPeer.qpid(peer.s, "")) {
        return exchange.between(peer, other);
      }
    });
    for (String direction : List.of("to", "from")) {
      steps.compared(words(name, direction, "OpenWire"), expected, peer -> {
        try (JmsPeer qpid = JmsPeer.qpid(peer.s, "amqp", "auto", "");
            JmsPeer openwire = JmsPeer.openwire(peer.s, "partner")) {
          return direction.equals("to") ? exchange.between(qpid, openwire) : exchange.between(openwire, qpid);
        }
      });
    }
  }

  private static String types(JmsPeer sender, JmsPeer receiver) throws Exception {
    BytesMessage bytes = sender.session.createBytesMessage();
    bytes.writeBytes(new byte[] {0, -1});
    MapMessage map = sender.session.createMapMessage();
    map.setInt("n", 7);
    map.setString("s", "x");
    StreamMessage stream = sender.session.createStreamMessage();
    stream.writeLong(5);
    stream.writeBoolean(true);
    List<Message> all = List.of(sender.session.createTextMessage("grün🙂"), bytes, map, stream,
        sender.session.createObjectMessage("thing"), sender.session.createMessage());
    List<String> seen = new ArrayList<>();
    MessageConsumer consumer = receiver.session.createConsumer(receiver.queue("qpid.types"));
    for (Message message : all) {
      sender.producer.send(sender.queue("qpid.types"), message);
      seen.add(body(next(consumer)));
    }
    return String.join(", ", seen);
  }

  private static String body(Message message) throws Exception {
    if (message instanceof TextMessage text) return "text " + text.getText();
    if (message instanceof StreamMessage stream) return words("stream", stream.readObject(), stream.readObject());
    if (message instanceof ObjectMessage object) return "object " + object.getObject();
    if (message instanceof BytesMessage bytes) {
      byte[] content = new byte[(int) bytes.getBodyLength()];
      bytes.readBytes(content);
      return "bytes " + Arrays.toString(content);
    }
    if (message instanceof MapMessage map) {
      return "map " + new TreeMap<>(Map.of("n", map.getObject("n"), "s", map.getObject("s")));
    }
    return "empty";
  }

  private static String requestAndReply(JmsPeer asking, JmsPeer answering) throws Exception {
    TemporaryQueue replies = asking.session.createTemporaryQueue();
    Message request = asking.message("ask");
    request.setJMSType("kind");
    request.setJMSCorrelationID("c-1");
    request.setJMSReplyTo(replies);
    request.setLongProperty("n", 5);
    request.setStringProperty("colour", "grün");
    asking.producer.send(asking.queue("qpid.requests"), request, DeliveryMode.PERSISTENT, 7, 3_600_000);
    Message asked = next(answering.session.createConsumer(answering.queue("qpid.requests")));
    Message reply = answering.message("answer");
    reply.setJMSCorrelationID(asked.getJMSCorrelationID());
    answering.producer.send(asked.getJMSReplyTo(), reply);
    Message answer = next(asking.session.createConsumer(replies));
    boolean isAtItsQueue = ((Queue) asked.getJMSDestination()).getQueueName().equals(asking.s.name("qpid.requests"));
    return words(text(asked), asked.getJMSType(), asked.getJMSCorrelationID(), asked.getJMSPriority(),
        asked.getJMSDeliveryMode(), asked.getJMSExpiration() > 0, asked.getObjectProperty("n"),
        asked.getObjectProperty("colour"), isAtItsQueue) + "; " + words(text(answer), answer.getJMSCorrelationID());
  }

  private static Object durable(JmsPeer peer) throws Exception {
    try (JmsPeer openwire = JmsPeer.openwire(peer.s, "moving")) {
      openwire.session.createDurableSubscriber(openwire.topic("qpid.moving"), "news").close();
    }
    peer.send(peer.topic("qpid.moving"), "missed");
    try (JmsPeer qpid = JmsPeer.named(peer.s, "moving")) {
      return take(qpid.session.createDurableSubscriber(qpid.topic("qpid.moving"), "news"), 1);
    }
  }

  /** RocketMQ's topics are exchanges, which Qpid JMS reaches by RabbitMQ's addresses. */
  private static String rocketmq(JmsPeer peer) throws Exception {
    DefaultMQProducer producer = new DefaultMQProducer("PG_qpid");
    producer.setNamesrvAddr(peer.s.nameserver());
    producer.start();
    // The first message creates a topic.
    for (String topic : List.of("Requests", "Replies")) producer.send(rocketmqMessage(topic, "first", "first"));
    MessageConsumer answers = peer.session.createConsumer(peer.session.createQueue("/exchange/Replies/T"));
    Destination requests = peer.session.createQueue("/exchanges/Requests/T");
    Message request = peer.message("ask");
    request.setStringProperty("colour", "grün");
    request.setJMSCorrelationID("c-1");
    request.setJMSReplyTo(peer.session.createQueue("/exchanges/Replies/T"));
    peer.producer.send(requests, request);

    MessageExt asked = pulled(peer.s, "Requests", "T");
    String[] replyTo = asked.getProperty("TROIKA_REPLY_TO").split("/");
    var reply = rocketmqMessage(replyTo[2], replyTo[3], "answer");
    reply.getProperties().put("CORRELATION_ID", asked.getProperty("CORRELATION_ID"));
    producer.send(reply);
    Message answer = next(answers);
    return words(new String(asked.getBody(), UTF_8), asked.getProperty("colour"), asked.getProperty("CORRELATION_ID"),
        asked.getProperty("TROIKA_REPLY_TO")) + "; "
        + words(new String(answer.getBody(byte[].class), UTF_8), answer.getJMSCorrelationID());
  }

  private static org.apache.rocketmq.common.message.Message rocketmqMessage(String topic, String tag, String text) {
    return new org.apache.rocketmq.common.message.Message(topic, tag, text.getBytes(UTF_8));
  }

  /** This consumer needs no rebalance, so it is the quickest. */
  @SuppressWarnings("deprecation")
  private static MessageExt pulled(Scenario s, String topic, String tag) throws Exception {
    DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("CG_qpid");
    consumer.setNamesrvAddr(s.nameserver());
    consumer.start();
    List<MessageExt> found = new ArrayList<>();
    s.await("the request", () -> {
      for (MessageQueue queue : consumer.fetchSubscribeMessageQueues(topic)) {
        List<MessageExt> messages = consumer.pull(queue, tag, 0, 32).getMsgFoundList();
        if (messages != null) found.addAll(messages);
      }
      return !found.isEmpty();
    });
    return found.get(0);
  }
}
