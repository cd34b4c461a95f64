package troika.ends;

import com.rabbitmq.client.AMQP;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.rocketmq.common.constant.PermName;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import troika.Scenario;
import troika.ends.Shovels.End;
import troika.rocketmq.BrokerProcess;

/** RocketMQ as source and target. */
record RocketmqSteps(Scenario s, Servers servers, Shovels shovels) {
  private static final int COUNT = 12;

  void run() throws Exception {
    copiesTopics();
    severalMasters();
    refusedMessages();
    refusedWrites();
    wrongDefinitions();
  }

  /** Those of one queue keep their order. */
  private List<String> described(RocketClient client, String topic) throws Exception {
    List<MessageExt> found = client.receive(topic, COUNT);
    found.forEach(it -> s.equal(topic, it.getTopic(), "the topic"));
    found.sort(Comparator.comparing(MessageExt::getQueueId));
    return found.stream().map(it -> described(it, it.getQueueId(), it.getMsgId(), RocketClient.text(it))).toList();
  }

  private static String described(Message m, int queue, String id, String text) {
    return List.of(queue, id, m.getTags(), m.getKeys(), m.getFlag(), m.getProperty("own"), text.hashCode()).toString();
  }

  private void copiesTopics() throws Exception {
    servers.farRocket.create("Orders");
    List<String> sent = new ArrayList<>();
    for (int i = 0; i < COUNT; i++) {
      // The client compresses the long ones.
      String text = ("m" + i).repeat(i % 2 == 0 ? 1 : 5000);
      Message message = RocketClient.message("Orders", text);
      message.setKeys("key" + i);
      message.setFlag(i);
      message.putUserProperty("own", "队列" + i);
      int queue = i * RocketClient.QUEUES / COUNT;
      sent.add(described(message, queue, servers.farRocket.send(message, queue), text));
    }
    servers.nearRocket.create("Copies");
    shovels.add("in", shovels.rocketmq("Orders").with("consumer-name", "CG_copy"), End.local("topic", "Copies"));
    s.equal(sent, described(servers.nearRocket, "Copies"), "the copies");
    s.ok("a topic is copied with its queues, order, ids, tags, keys and properties");
    s.await("the offsets of the group", () -> servers.farRocket.committed("Orders", "CG_copy") == COUNT);
    shovels.awaitCount("in", "backlog", 0);
    s.ok("the source's tools see the offsets");

    shovels.add("out", End.local("topic", "Copies"), shovels.rocketmq("Created"));
    s.equal(sent, described(servers.farRocket, "Created"), "the copies of the copies");
    shovels.order("delete", "out");
    s.ok("a local topic is copied to a topic that the first send creates");

    shovels.order("delete", "in");
    servers.farRocket.send(RocketClient.message("Orders", "later"), 2);
    shovels.add("in", shovels.rocketmq("Orders").with("consumer-name", "CG_copy"), End.local("topic", "Declared"));
    shovels.awaitCount("in", "forwarded", 1);
    s.equal("later", RocketClient.text(servers.nearRocket.receive("Declared", 1).get(0)), "after the group's offsets");
    shovels.order("delete", "in");
    s.ok("a new shovel continues where its group was, and creates its local topic");

    shovels.add("once", shovels.rocketmq("Orders").with("delete-after", "queue-length"), End.local("queue", "once"));
    shovels.awaitDeleted("once");
    List<javax.jms.Message> found = servers.nearJms.receive(new ActiveMQQueue("once"), COUNT + 1);
    s.equal("tag", found.get(0).getStringProperty("TAGS"), "the tag");
    s.check(JmsClient.texts(found).contains("m1".repeat(5000)), "a compressed body is inflated");
    s.ok("a shovel copies what a topic has for JMS clients, and ends");
  }

  private void severalMasters() throws Exception {
    List<RocketClient> masters = List.of(servers.farRocket, servers.secondRocket);
    for (RocketClient master : masters) {
      master.topic("Wide").send(Place.numbered(masters.indexOf(master) + "-", COUNT));
      master.create("WideCopy");
    }
    String uri = servers.rocketmqUri().replace("rocketmq:", "rocketmqs:");
    // No name server listens at the first.
    List<String> uris = List.of(uri.replace(servers.farNameServer(), BrokerProcess.HOST + ":7299"), uri);
    shovels.add("wide", shovels.rocketmq("Wide").with("uri", uris), shovels.rocketmq("WideCopy").with("uri", uris));
    for (RocketClient master : masters) {
      List<MessageExt> found = master.receive("WideCopy", COUNT);
      found.sort(Comparator.comparing(MessageExt::getQueueId));
      List<String> texts = found.stream().map(RocketClient::text).toList();
      s.equal(Place.numbered(masters.indexOf(master) + "-", COUNT), texts, "the copies at a master");
    }
    shovels.order("delete", "wide");
    s.ok("both ends find two masters through their second name server, over TLS");
  }

  private void refusedWrites() throws Exception {
    RocketClient far = servers.farRocket;
    Place source = servers.nearJms.queue("waiting");
    far.update("Closed", PermName.PERM_READ);
    source.send(Place.numbered("c", COUNT));
    shovels.add("closed", End.local("queue", "waiting"), shovels.rocketmq("Closed"));
    shovels.awaitState("closed", "retrying", "for writing");
    far.create("Closed");
    far.receive("Closed", COUNT);
    s.ok("a read-only topic shows in the status until it is opened");

    if (servers.hasOriginals) {
      far.configure("brokerRole", "SLAVE");
      source.send(Place.numbered("d", COUNT));
      shovels.awaitState("closed", "blocked", ": code ");
      far.configure("brokerRole", "ASYNC_MASTER");
      far.receive("Closed", COUNT);
      s.ok("a broker that takes no messages blocks the shovel: " + shovels.lastStatus().path("reason").asText());
    }
    shovels.order("delete", "closed");
  }

  private void refusedMessages() throws Exception {
    servers.farRocket.create("Strict");
    servers.amqp(channel -> {
      channel.queueDeclare("dead", true, false, false, null);
      channel.queueDeclare("mixed", true, false, false,
          Map.of("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead"));
      AMQP.BasicProperties properties = new AMQP.BasicProperties.Builder().headers(Map.of("count", 7)).build();
      // The link refuses the empty body, and the broker the large one.
      for (String text : List.of("first", "", "x".repeat(5 << 20), "last")) {
        channel.basicPublish("", "mixed", properties, text.getBytes(StandardCharsets.UTF_8));
      }
    });
    shovels.add("strict", End.local("queue", "mixed"), shovels.rocketmq("Strict"));
    for (String reason : List.of("only bodies of", "code 13")) {
      shovels.awaitState("strict", "blocked", reason);
      shovels.order("skip", "strict");
    }
    List<MessageExt> found = servers.farRocket.receive("Strict", 2);
    s.equal(List.of("first", "last"), found.stream().map(RocketClient::text).sorted().toList(), "the others");
    s.equal("7", found.get(0).getProperty("count"), "a header");
    servers.amqp(channel -> s.await("two dead letters", () -> channel.messageCount("dead") == 2));
    shovels.order("delete", "strict");
    s.ok("a message that RocketMQ cannot take stays until it is skipped");
  }

  private void wrongDefinitions() throws Exception {
    End target = End.local("queue", "late");
    shovels.addIsRefused(End.of("rocketmq", servers.rocketmqUri(), "queue", "q"), target, "src-queue");
    shovels.addIsRefused(shovels.rocketmq("no.dots"), target, "src-topic");
    shovels.addIsRefused(End.local("topic", "Copies"), End.local("topic", "Copies"), "itself");

    shovels.add("late", shovels.rocketmq("Late"), target);
    shovels.awaitState("late", "retrying", "no broker has the topic");
    servers.farRocket.create("Late");
    servers.farRocket.send(RocketClient.message("Late", "late"), 0);
    s.equal(List.of("late"), servers.nearJms.texts("late", 1), "when the topic exists");
    s.ok("a missing topic shows in the status until it is created");

    shovels.add("late", shovels.rocketmq("Late").with("uri", servers.rocketmqUri().replace("@", "-wrong@")), target);
    shovels.awaitState("late", "retrying", ": code ");
    s.ok("a wrong key shows in the status: " + shovels.lastStatus().path("reason").asText());

    shovels.add("late", shovels.rocketmq("Late").with("uri", "rocketmq://" + servers.farOpenwire), target);
    shovels.awaitState("late", "retrying", servers.farOpenwire);
    s.ok("a name server of another protocol is named in the status");
    shovels.order("delete", "late");
  }
}
