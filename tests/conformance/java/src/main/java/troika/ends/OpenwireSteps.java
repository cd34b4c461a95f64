package troika.ends;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.GetResponse;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import javax.jms.DeliveryMode;
import javax.jms.InvalidDestinationException;
import javax.jms.JMSException;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.TextMessage;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.activemq.command.ConsumerInfo;
import troika.Scenario;
import troika.ends.Shovels.End;

/** ActiveMQ as source and target. */
record OpenwireSteps(Scenario s, Servers servers, Shovels shovels) {
  void run() throws Exception {
    roundTrip();
    convertsAmqp();
    topics();
    wrongDefinitions();
    if (!servers.hasPlainActivemq) {
      wrongPassword();
      fullTarget();
      encrypted();
    }
  }

  private static String described(Message m) throws JMSException {
    List<Object> parts = new ArrayList<>(Arrays.asList(m.getJMSMessageID(), m.getJMSCorrelationID(), m.getJMSType(),
        m.getJMSReplyTo(), m.getJMSPriority(), m.getJMSDeliveryMode(), m.getJMSTimestamp(), m.getJMSExpiration(),
        m.getStringProperty("JMSXGroupID"), m.getObjectProperty("count"), m.getObjectProperty("word")));
    parts.add(m instanceof MapMessage map ? map.getObject("price") : ((TextMessage) m).getText());
    return parts.toString();
  }

  private List<String> described(JmsClient client, String queue, int count) throws Exception {
    List<String> found = new ArrayList<>();
    for (Message message : client.receive(new ActiveMQQueue(queue), count)) {
      s.equal(new ActiveMQQueue(queue), message.getJMSDestination(), "the destination");
      found.add(described(message));
    }
    return found;
  }

  private List<String> sendAllKinds(String queue) throws Exception {
    List<String> sent = new ArrayList<>();
    servers.farJms.session(null, session -> {
      MessageProducer producer = session.createProducer(new ActiveMQQueue(queue));
      MapMessage map = session.createMapMessage();
      map.setDouble("price", 1.5);
      Message large = session.createTextMessage("x".repeat(99_999));
      for (Message m : List.of(session.createTextMessage("grüße"), map, large)) {
        m.setJMSCorrelationID("c");
        m.setJMSType("order");
        m.setJMSReplyTo(new ActiveMQQueue("answers"));
        m.setStringProperty("JMSXGroupID", "g");
        m.setLongProperty("count", 1L << 40);
        m.setStringProperty("word", "队列");
        producer.send(m, DeliveryMode.PERSISTENT, 7, 3_600_000);
        sent.add(described(m));
      }
    });
    return sent;
  }

  private void roundTrip() throws Exception {
    List<String> sent = sendAllKinds("orders");
    shovels.add("in", shovels.openwire("queue", "orders"), End.local("queue", "copies"));
    s.check(sent.equals(described(servers.nearJms, "copies", 3)), "the messages are unchanged");
    s.ok("JMS messages arrive from a queue in order, with their ids, fields and properties");

    sent = sendAllKinds("orders");
    shovels.awaitCount("in", "forwarded", 6);
    shovels.order("delete", "in");
    shovels.add("back", End.local("queue", "copies"), shovels.openwire("queue", "orders"));
    s.check(sent.equals(described(servers.farJms, "orders", 3)), "the messages are unchanged");
    shovels.order("delete", "back");
    s.ok("messages return to the queue that they came from, which does not take them for repeats");

    servers.farJms.queue("counted").send(Place.numbered("m", 5));
    shovels.add("three", shovels.openwire("queue", "counted").with("delete-after", 3), End.local("queue", "three"));
    shovels.awaitDeleted("three");
    s.equal(List.of("m0", "m1", "m2"), servers.nearJms.texts("three", 3), "moved");
    s.equal(List.of("m3", "m4"), servers.farJms.texts("counted", 2), "left");
    s.ok("a shovel ends after its count, and leaves the rest");
  }

  private void convertsAmqp() throws Exception {
    shovels.add("out", End.local("queue", "from-amqp"), shovels.openwire("queue", "converted"));
    shovels.awaitState("out", "running", "");
    AMQP.BasicProperties properties = new AMQP.BasicProperties.Builder().deliveryMode(2).correlationId("c")
        .contentType("text/plain").headers(Map.of("count", 7, "mood", "😀")).build();
    servers.amqp(channel -> {
      for (int i = 0; i < 3; i++) {
        channel.basicPublish("", "from-amqp", properties, "same".getBytes(StandardCharsets.UTF_8));
      }
    });
    List<Message> found = servers.farJms.receive(new ActiveMQQueue("converted"), 3);
    s.equal(Collections.nCopies(3, "same"), JmsClient.texts(found), "bodies");
    s.equal("c 7", found.get(0).getJMSCorrelationID() + " " + found.get(0).getObjectProperty("count"), "fields");
    s.equal("😀", found.get(0).getStringProperty("mood"), "a character beyond 16 bits");

    shovels.add("out", shovels.openwire("queue", "to-amqp"), End.local("queue", "for-amqp"));
    servers.farJms.queue("to-amqp").send(List.of("grüße"));
    servers.amqp(channel -> s.await("a message for AMQP", () -> {
      channel.queueDeclare("for-amqp", true, false, false, null);
      GetResponse got = channel.basicGet("for-amqp", true);
      return got != null && new String(got.getBody(), StandardCharsets.UTF_8).equals("grüße");
    }));
    shovels.order("delete", "out");
    s.ok("AMQP messages become JMS messages, and the other way round");
  }

  private void topics() throws Exception {
    List<String> names = new ArrayList<>();
    servers.farJms.session(null, session -> {
      MessageConsumer advisories = session.createConsumer(new ActiveMQTopic("ActiveMQ.Advisory.Consumer.Topic.news"));
      shovels.add("news", shovels.openwire("topic", "news"), End.local("queue", "news"));
      s.await("the subscriber", () -> advisories.receive(100) instanceof ActiveMQMessage advisory
          && names.add(((ConsumerInfo) advisory.getDataStructure()).getSubscriptionName()));
    });
    shovels.order("pause", "news");
    shovels.awaitState("news", "paused", "");
    servers.farJms.send(new ActiveMQTopic("news"), Place.numbered("n", 3));
    shovels.order("resume", "news");
    s.equal(Place.numbered("n", 3), servers.nearJms.texts("news", 3), "news");
    s.ok("a topic keeps its messages while the shovel is paused");

    shovels.order("delete", "news");
    String name = names.get(0);
    s.await("the end of the shovel's connection", () -> {
      try {
        servers.farJms.session(name, session -> session.unsubscribe(name));
        throw new AssertionError("the subscription has outlived its shovel");
      } catch (JMSException e) {
        // ActiveMQ 6 sends a class of jakarta.jms, of which this client keeps only the text.
        return e instanceof InvalidDestinationException || e.getMessage().startsWith("No durable subscription exists");
      }
    });
    s.ok("the subscription ends with the shovel");

    servers.farJms.session("own", session -> session.createDurableSubscriber(new ActiveMQTopic("feed"), "own"));
    shovels.add("feed", End.local("queue", "news"), shovels.openwire("topic", "feed"));
    servers.nearJms.queue("news").send(Place.numbered("f", 3));
    shovels.awaitCount("feed", "forwarded", 3);
    shovels.add("feed", shovels.openwire("topic", "feed").with("consumer-name", "own"), End.local("queue", "fed"));
    s.equal(Place.numbered("f", 3), servers.nearJms.texts("fed", 3), "the backlog");
    shovels.order("delete", "feed");
    s.ok("a shovel sends to a topic, and another takes over a subscription with its backlog");
  }

  private void wrongDefinitions() throws Exception {
    End target = End.local("queue", "q");
    shovels.addIsRefused(shovels.openwire("exchange", "x"), target, "src-exchange");
    shovels.addIsRefused(shovels.openwire("queue", "q").with("delete-after", "queue-length"), target, "queue-length");
    shovels.addIsRefused(shovels.openwire("queue", "q").with("uri", servers.rocketmqUri()), target, "tcp://");
    s.ok("keys that do not fit the protocol are refused");

    shovels.add("wrong", shovels.openwire("queue", "q").with("uri", "tcp://" + servers.farBroker()), target);
    shovels.awaitState("wrong", "retrying", servers.farBroker());
    shovels.order("delete", "wrong");
    s.ok("a peer of another protocol is named in the status");
  }

  private void wrongPassword() throws Exception {
    End wrong = shovels.openwire("queue", "kept").with("uri", servers.openwireUri().replace("@", "-wrong@"));
    shovels.add("login", End.local("queue", "kept"), wrong);
    servers.nearJms.queue("kept").send(List.of("kept"));
    shovels.awaitState("login", "retrying", "the login was refused");
    shovels.add("login", End.local("queue", "kept"), shovels.openwire("queue", "kept"));
    s.equal(List.of("kept"), servers.farJms.texts("kept", 1), "after the correction");
    shovels.order("delete", "login");
    s.ok("a refused login shows in the status, and loses nothing");
  }

  private void encrypted() throws Exception {
    String uri = servers.openwireTlsUri();
    End source = shovels.openwire("queue", "secret").with("uri", uri);
    servers.farJms.queue("secret").send(List.of("secret"));
    shovels.add("tls", source, shovels.openwire("queue", "told").with("uri", uri));
    s.equal(List.of("secret"), servers.farJms.texts("told", 1), "over TLS");
    shovels.add("tls", source.with("uri", uri + "?server_name_indication=other"), End.local("queue", "q"));
    shovels.awaitState("tls", "retrying", "certificate");
    shovels.order("delete", "tls");
    s.ok("both ends use ssl://, and refuse a certificate for another name");
  }

  private void fullTarget() throws Exception {
    List<String> texts = Place.numbered("x".repeat(1000), 200);
    servers.nearJms.queue("many").send(texts);
    shovels.add("full", End.local("queue", "many"), shovels.openwire("queue", "small"));
    shovels.awaitState("full", "blocked", "may be full");
    s.check(texts.equals(servers.farJms.texts("small", texts.size())), "all arrive in order");
    shovels.awaitCount("full", "forwarded", texts.size());
    shovels.order("delete", "full");
    s.ok("a full queue blocks the shovel until it has room");
  }
}
