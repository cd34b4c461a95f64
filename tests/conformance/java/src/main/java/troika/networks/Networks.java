package troika.networks;

import static troika.networks.Traffic.send;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import javax.jms.Destination;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Session;
import javax.jms.Topic;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import troika.Certificates;
import troika.Scenario;
import troika.networks.Member.Client;

/**
 * Networks of brokers with JMS clients. It starts its own brokers, in a network namespace.
 *
 * <p>{@code products} has two letters, T for Troika and A for the ActiveMQ whose jars are in {@code activemq}: the
 * broker that dials, and its peer. {@code shapes} lists what to try. The shape {@code faults} has each fault once.
 * {@code rounds} repeats them, in 200 rounds or as many as {@code TROIKA_BRIDGE_ROUNDS} says.
 */
public final class Networks {
  private static final String RETRY = "?initialReconnectDelay=200&amp;maxReconnectDelay=200";
  private static final int BACKLOG = 1_200;

  private final Scenario s;
  private final Traffic traffic;
  private final String products;
  private final List<Member> members = new ArrayList<>();
  private int lastPort = 7616;

  private Networks(Scenario s) {
    this.s = s;
    traffic = new Traffic(s);
    products = s.arg("products", "TT");
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new Networks(s).run());
  }

  private void run() throws Exception {
    s.equal("10.77.0.1", s.host(), "the other end of the harness's private network");
    for (String shape : s.arg("shapes", "one-way,duplex,guide,multicast,failover").split(",")) {
      try {
        switch (shape) {
          case "one-way" -> oneWay();
          case "duplex" -> duplex();
          case "guide" -> guide();
          case "multicast" -> multicast();
          case "failover" -> failover();
          case "attributes" -> attributes();
          case "encrypted" -> encrypted();
          case "election" -> election();
          case "chain" -> chain();
          case "ring" -> ring();
          case "faults" -> rounds(Rounds.CYCLE);
          case "rounds" -> rounds(Integer.parseInt(System.getenv().getOrDefault("TROIKA_BRIDGE_ROUNDS", "200")));
          default -> throw new IllegalArgumentException(shape);
        }
        for (Member member : members) {
          String output = member.isTroika ? member.process.output() : "";
          s.check(!output.contains(Member.PASSWORD), "the log has the password");
          s.equal(List.of(), output.lines().filter(it -> it.contains("no effect here")).limit(1).toList(),
              "usual properties of a duplex bridge that are unknown");
        }
      } catch (Exception | AssertionError e) {
        for (Member member : members) {
          List<String> lines = member.process.output().lines().filter(it -> !it.startsWith("\tat ")).toList();
          lines.stream().skip(Math.max(0, lines.size() - 12))
              .forEach(it -> System.out.println(member.process.name + ": " + it));
        }
        throw e;
      } finally {
        for (Member member : members) {
          member.process.kill();
        }
        members.clear();
      }
    }
  }

  private Member member(int role, String store, int port, String connectors) throws Exception {
    members.add(new Member(s, products.charAt(role), store + port, store, port, connectors));
    return members.get(members.size() - 1);
  }

  private static String connector(String uri, String attributes, String lists) {
    return "<networkConnector uri='" + uri + "'" + Member.LOGIN + attributes + ">" + lists + "</networkConnector>";
  }

  private static String to(String scheme, int... ports) {
    List<String> urls = Arrays.stream(ports).mapToObj(Member::url).toList();
    return scheme + ":(" + String.join(",", urls) + ")" + (scheme.equals("static") ? RETRY : "");
  }

  private void oneWay() throws Exception {
    Member b = member(1, "one-b", ++lastPort, "");
    Member a = member(0, "one-a", ++lastPort, connector(to("masterslave", ++lastPort, b.port), "", """
        <excludedDestinations><queue physicalName='private.>'/></excludedDestinations>
        <staticallyIncludedDestinations><queue physicalName='always'/></staticallyIncludedDestinations>"""));
    b.start();
    a.start();
    queueAndTopic(a, b, 1);
    try (Client from = a.client(); Client at = b.client()) {
      MessageConsumer excluded = at.session.createConsumer(new ActiveMQQueue("private.x"));
      send(from, new ActiveMQQueue("private.x"), "stays");
      send(from, new ActiveMQQueue("always"), "goes");
      traffic.awaitBridge(a, b);
      s.equal(null, excluded.receive(300), "an excluded queue");
      s.await("a static destination is forwarded without a consumer",
          () -> at.session.createBrowser(new ActiveMQQueue("always")).getEnumeration().hasMoreElements());
    }
    s.ok("the lists choose what is forwarded");
    durable(a, b);
    for (Member victim : List.of(a, b)) {
      killUnderLoad(a, b, victim);
    }
    if (a.isTroika) {
      operate(a, b);
    }
  }

  private void duplex() throws Exception {
    Member b = member(1, "two-b", ++lastPort, "");
    Member a = member(0, "two-a", ++lastPort, connector(to("static", b.port), "duplex='true'", ""));
    a.start();
    b.start();
    for (Member[] way : new Member[][] {{a, b}, {b, a}}) {
      queueAndTopic(way[0], way[1], 1);
      requestAndReply(way[0], way[1]);
      durable(way[0], way[1]);
    }
    try (Client from = a.client()) {
      Destination moving = new ActiveMQQueue("moving");
      send(from, moving, "follows");
      try (Client before = b.client()) {
        traffic.next(before.session.createConsumer(moving), "the first consumer gets it");
      }
      s.equal("follows", traffic.take(from.session.createConsumer(moving)), "after the consumer has moved");
    }
    s.ok("a message follows a consumer that has moved");
    try (Client at = b.client()) {
      // Only ActiveMQ stops at the prefetch.
      for (int i = 0; i < (b.isTroika && a.isTroika ? 10 : 800); i++) {
        at.session.createConsumer(new ActiveMQQueue("brief")).close();
      }
    }
    traffic.awaitBridge(a, b);
    s.ok("demand is noticed after many advisories");
    traffic.block(a, b, it -> requestAndReply(a, b));
    s.ok("a full queue holds back only its own messages");
  }

  /** Several connectors to one broker. They are duplex, so that each side must apply their attributes. */
  private void attributes() throws Exception {
    Member b = member(1, "asked", ++lastPort, "");
    try (Relay relay = new Relay(++lastPort, b.port)) {
      String list = "<dynamicallyIncludedDestinations>%s</dynamicallyIncludedDestinations>";
      String connectors = connector(to("static", lastPort), "duplex='true' syncDurableSubs='true'",
          list.formatted("<queue physicalName='*'/><topic physicalName='synced.>'/>"))
          + connector(to("static", b.port), "name='choosy' duplex='true' conduitSubscriptions='false' prefetchSize='5'",
              list.formatted("<queue physicalName='chosen.one.>'/>"))
          + "<networkConnector name='refused' userName='bridge' password='wrong' uri='static:" + Member.url(b.port)
          + "'/>";
      Member a = member(0, "asking", ++lastPort, connectors);
      b.start();
      a.start();
      Attributes attributes = new Attributes(s, traffic, relay);
      for (Member[] way : new Member[][] {{a, b}, {b, a}}) {
        attributes.selectors(way[0], way[1]);
        attributes.synchronization(way[0], way[1]);
        if (way[0].isTroika) {
          attributes.otherProtocol(way[0], way[1]);
        }
      }
      s.await("the reason of a refused login",
          () -> !a.isTroika || a.ask("bridge", "show", "refused").contains("password is invalid"));
      s.ok("a wrong password does not disturb another connector");
    }
  }

  private void encrypted() throws Exception {
    Path directory = Path.of(System.getProperty("user.home"), "tls");
    Process issuing = new ProcessBuilder(s.arg("troika"), "certificates", "--host", Member.HOST, directory.toString())
        .start();
    s.equal(0, issuing.waitFor(), "troika certificates");
    Certificates certificates = new Certificates(directory);
    certificates.writeStores();
    Member b = member(1, "secure-b", ++lastPort, "");
    b.encrypt(certificates, ++lastPort);
    String url = "ssl://" + Member.HOST + ":" + lastPort;
    String connectors = connector("static:(" + url + ")" + RETRY, "duplex='true'", "");
    if (products.charAt(0) == 'T') {
      connectors += connector("static:(" + url + "?server_name_indication=other.example)", "name='doubting'", "");
    }
    Member a = member(0, "secure-a", ++lastPort, connectors);
    a.encrypt(certificates, ++lastPort);
    b.start();
    a.start();
    queueAndTopic(a, b, 1);
    requestAndReply(b, a);
    killUnderLoad(b, a, b);
    s.await("a certificate for another name is refused",
        () -> !a.isTroika || a.ask("bridge", "show", "doubting").contains("certificate"));
    s.ok("a bridge works with TLS");
  }

  /** Each Troika in turn is a cluster, whose leader dies while a duplex bridge forwards in both directions. */
  private void election() throws Exception {
    for (int role = 0; role < 2; role++) {
      if (products.charAt(role) != 'T') {
        continue;
      }
      int[] ports = {++lastPort, ++lastPort, ++lastPort};
      int peerPort = ++lastPort;
      String uri = role == 0 ? to("static", peerPort) : to("masterslave", ports) + RETRY;
      String connector = connector(uri, "duplex='true'", "");
      List<Member> nodes = new ArrayList<>();
      for (int port : ports) {
        nodes.add(member(role, "cluster", port, role == 0 ? connector : ""));
      }
      Member peer = member(1 - role, "peer" + role + "-", peerPort, role == 0 ? "" : connector);
      for (Member node : nodes) {
        node.join(nodes);
        node.launch();
      }
      peer.start();
      new Elections(s, traffic, nodes, peer).play();
      for (Member member : members) {
        member.process.kill();
      }
    }
  }

  private void rounds(int count) throws Exception {
    Member b = member(1, "accepting", ++lastPort, "");
    try (Relay relay = new Relay(++lastPort, b.port)) {
      String connector = connector(to("static", lastPort), "duplex='true'", "");
      Member a = member(0, "dialling", ++lastPort, connector);
      b.start();
      a.start();
      new Rounds(s, traffic, List.of(a, b), relay).play(count);
    }
  }

  /** Both ends dial the broker in the middle. */
  private void chain() throws Exception {
    Member middle = member(1, "middle", ++lastPort, "");
    String connector = connector(to("static", middle.port), "duplex='true' networkTTL='2'", "");
    Member left = member(0, "left", ++lastPort, connector);
    Member right = member(0, "right", ++lastPort, connector);
    for (Member member : members) {
      member.start();
    }
    queueAndTopic(left, right, 2);
    requestAndReply(left, right);
    durable(left, right);
    killUnderLoad(right, left, middle);
  }

  /** Each broker has a duplex bridge to the next one, so that two ways lead to each subscriber. */
  private void ring() throws Exception {
    int first = lastPort + 1;
    for (int i = 0; i < 3; i++) {
      String next = connector(to("static", first + (i + 1) % 3), "duplex='true' networkTTL='2'", "");
      member(i % 2, "ring" + i, ++lastPort, next).start();
    }
    Topic topic = new ActiveMQTopic(traffic.name());
    for (Member to : members) {
      try (Client receiver = to.client()) {
        awaitAllBridges();
        MessageConsumer subscriber = receiver.session.createConsumer(topic);
        awaitAllBridges();
        for (Member from : members) {
          try (Client sender = from.client()) {
            send(sender, topic, from.process.name);
          }
          s.equal(from.process.name, traffic.take(subscriber), "the message at " + to.process.name);
        }
        awaitAllBridges();
        s.equal(null, subscriber.receive(300), "a repeat at " + to.process.name);
      }
      s.ok("in a ring, the subscriber at " + to.process.name + " gets each message once");
    }
  }

  private void awaitAllBridges() throws Exception {
    for (Member from : members) {
      for (Member to : members) {
        traffic.awaitBridge(from, to);
      }
    }
  }

  /** A is networked with the pair B and C on shared storage. Producers use B and C, consumers use all three. */
  private void guide() throws Exception {
    int[] ports = {++lastPort, ++lastPort, ++lastPort};
    Member a = member(0, "a", ports[0], connector(to("static", ports[1], ports[2]), "", ""));
    Member b = member(1, "pair", ports[1], connector(to("static", ports[0]), "", ""));
    Member c = member(1, "pair", ports[2], connector(to("static", ports[0]), "", ""));
    a.start();
    b.start();
    c.launch();
    String pair = Member.url(b.port) + "," + Member.url(c.port);
    String options = ")?randomize=false&maxReconnectDelay=200";
    // Orders that wait at A return when their consumer has moved to the pair.
    Destination orders = new ActiveMQQueue("moving");
    List<Integer> received = new ArrayList<>();
    try (Client consumer = new Client("failover:(" + Member.url(a.port) + "," + pair + options, null);
        Client producer = new Client("failover:(" + pair + options, null)) {
      MessageConsumer taking = consumer.session.createConsumer(orders);
      int sent = 0;
      for (Member victim : List.of(b, a, c)) {
        for (int i = 0; i < 100; i++) {
          if (i == 50) {
            victim.process.kill();
          }
          send(producer, orders, String.valueOf(sent++));
        }
        if (victim != a) {
          traffic.receive(taking, received, sent);
        }
        victim.launch();
        traffic.receive(taking, received, sent);
        s.ok("A/B/C: all orders arrive although " + "ABC".charAt(members.indexOf(victim)) + " dies; "
            + Traffic.repeats(received) + " were repeated so far");
      }
      s.await("A is back", a::listens);
      traffic.awaitBridge(b, a);
    }
  }

  private void multicast() throws Exception {
    s.equal(0, new ProcessBuilder("ip route replace 224.0.0.0/4 dev cable".split(" ")).start().waitFor(), "a route");
    Member a = member(0, "cast-a", ++lastPort, connector("multicast://default", "", ""));
    Member b = member(1, "cast-b", ++lastPort, connector("multicast://default", "", ""));
    a.start();
    b.start();
    requestAndReply(a, b);
    requestAndReply(b, a);
    b.process.kill();
    b.start();
    traffic.awaitBridge(a, b);
    s.ok("a broker that announces itself is found again after a crash");
  }

  /** Each client knows only one broker, which dies. */
  private void failover() throws Exception {
    Member b = member(1, "listed-b", ++lastPort, "");
    Member a = member(0, "listed-a", ++lastPort, connector(to("static", b.port), "duplex='true'", ""));
    for (Member member : List.of(b, a)) {
      member.listenWith("updateClusterClients='true' updateClusterClientsOnRemove='true' "
          + "updateClusterFilter='other,listed-.'");
    }
    for (Member victim : List.of(b, a)) {
      Member survivor = victim == a ? b : a;
      b.start();
      if (victim == b) {
        a.start();
      }
      traffic.awaitBridge(a, b);
      traffic.awaitBridge(b, a);
      try (Client client = new Client("failover:(" + Member.url(victim.port) + ")", null)) {
        Destination queue = new ActiveMQQueue(traffic.name());
        MessageConsumer consumer = client.session.createConsumer(queue);
        victim.process.kill();
        try (Client sender = survivor.client()) {
          send(sender, queue, "after");
        }
        s.equal("after", traffic.take(consumer), "the message at the other broker");
      }
      s.ok("a failover client of " + victim.process.name + " moves to its peer");
    }
  }

  private void queueAndTopic(Member from, Member to, int hops) throws Exception {
    try (Client sender = from.client(); Client receiver = to.client()) {
      Destination queue = new ActiveMQQueue(traffic.name());
      MapMessage sent = sender.session.createMapMessage();
      sent.setString("city", "Zürich 上海");
      sent.setIntProperty("count", 7);
      sender.session.createProducer(queue).send(sent);
      MapMessage got = (MapMessage) traffic.next(receiver.session.createConsumer(queue), "the message of a queue");
      got.acknowledge();
      s.equal(List.of(sent.getJMSMessageID(), "Zürich 上海", 7, hops, false),
          List.of(got.getJMSMessageID(), got.getString("city"), got.getIntProperty("count"),
              ((ActiveMQMessage) got).getBrokerPath().length, got.getJMSRedelivered()), "the forwarded message");
      String topic = traffic.name();
      MessageConsumer one = receiver.session.createConsumer(new ActiveMQTopic(topic + ".>"));
      MessageConsumer other = receiver.session.createConsumer(new ActiveMQTopic(topic + ".>"));
      traffic.awaitBridge(from, to);
      send(sender, new ActiveMQTopic(topic + ".a"), "1", "2");
      for (MessageConsumer subscriber : List.of(one, other)) {
        s.equal(List.of("1", "2"), List.of(traffic.take(subscriber), traffic.take(subscriber)), "a topic");
      }
    }
    s.ok("a queue and a topic are forwarded from " + from.process.name);
  }

  private void requestAndReply(Member from, Member to) throws Exception {
    try (Client asking = from.client(); Client serving = to.client()) {
      Destination requests = new ActiveMQQueue(traffic.name());
      MessageConsumer service = serving.session.createConsumer(requests);
      Session session = asking.session;
      for (Destination replies : List.of(session.createTemporaryQueue(), session.createTemporaryTopic())) {
        MessageConsumer waiting = asking.session.createConsumer(replies);
        traffic.awaitBridge(to, from);
        Message request = asking.session.createTextMessage("question");
        request.setJMSReplyTo(replies);
        asking.session.createProducer(requests).send(request);
        Message got = traffic.next(service, "the request");
        got.acknowledge();
        send(serving, got.getJMSReplyTo(), "answer");
        s.equal("answer", traffic.take(waiting), "the reply to " + replies);
      }
    }
    s.ok("replies reach temporary destinations of " + from.process.name);
  }

  private void durable(Member from, Member to) throws Exception {
    Topic topic = new ActiveMQTopic(traffic.name());
    try (Client subscriber = new Client(Member.url(to.port), "reader")) {
      subscriber.session.createDurableSubscriber(topic, "news");
      traffic.awaitBridge(from, to);
    }
    to.process.kill();
    try (Client sender = from.client()) {
      send(sender, topic, "1", "2");
    }
    to.start();
    try (Client subscriber = new Client(Member.url(to.port), "reader")) {
      MessageConsumer consumer = subscriber.session.createDurableSubscriber(topic, "news");
      s.equal(List.of("1", "2"), List.of(traffic.take(consumer), traffic.take(consumer)), "a durable subscription");
      traffic.awaitBridge(from, to);
      consumer.close();
      s.check(!from.isTroika || from.ask("queue", "list").contains("NC-DS_"), "the bridge has a subscription");
      subscriber.session.unsubscribe("news");
      s.await("the subscription of the bridge ends",
          () -> !from.isTroika || !from.ask("queue", "list").contains("NC-DS_"));
    }
    s.ok("a durable subscription collects at " + from.process.name + " while its own broker is dead");
  }

  private void killUnderLoad(Member from, Member to, Member victim) throws Exception {
    Destination queue = new ActiveMQQueue(traffic.name());
    Traffic.fill(from, queue, BACKLOG);
    Client receiver = to.client();
    // Not acknowledged, so that only the bridge can cause a repeat.
    traffic.next(receiver.session.createConsumer(queue), "the bridge has begun");
    victim.process.kill();
    victim.start();
    receiver.abandon();
    // ActiveMQ forwards a message before it has stored it. If it gets that one again, it is a new one.
    boolean mayRepeat = victim != from && victim != to && !victim.isTroika;
    int repeats = mayRepeat
        ? Traffic.repeats(traffic.takeAll(from, to, queue, BACKLOG))
        : traffic.drain(from, to, queue, BACKLOG);
    s.ok("no message is lost when " + victim.process.name + " is killed; " + repeats + " were repeated");
  }

  private void operate(Member a, Member b) throws Exception {
    try (Client from = a.client(); Client at = b.client()) {
      Destination queue = new ActiveMQQueue("held");
      MessageConsumer consumer = at.session.createConsumer(queue);
      traffic.awaitBridge(a, b);
      s.check(a.ask("explain", "queue://held").contains("forwards messages to broker one-b"), "explain names the peer");
      s.check(a.ask("bridge", "list").contains("running"), "the connector runs");
      s.check(!b.isTroika || b.tryToAsk("bridge", "pause", "NC").contains("has dialled this one"), "a pause there");
      a.ask("bridge", "pause", "NC");
      s.await("the connector is paused", () -> !a.ask("explain", "queue://held").contains("one-b"));
      send(from, queue, "waits");
      s.equal(null, consumer.receive(300), "a paused connector");
      a.ask("bridge", "resume", "NC");
      s.equal("waits", traffic.take(consumer), "a resumed connector");
      s.check(a.ask("bridge", "show", "NC").contains(":" + b.port), "the status names the peer");
    }
    s.ok("an operator sees, pauses and resumes the connector");
  }
}
