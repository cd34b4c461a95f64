package troika.ends;

import com.rabbitmq.client.MessageProperties;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import troika.Scenario;
import troika.ends.Shovels.End;
import troika.rocketmq.BrokerProcess;

/** Kills and pauses both sides while shovels of every kind have messages in flight. */
final class Faults {
  private static final int COUNT = 100;

  private final Scenario s;
  private final Servers servers;
  private final Shovels shovels;
  /** Their sources are far. */
  private final List<Route> inward = new ArrayList<>();
  private final List<Route> outward = new ArrayList<>();
  private int rounds;

  /** A shovel, with what was sent to its source and what has arrived. */
  private final class Route {
    final String name;
    final Place source;
    final Place target;
    final boolean isExact;
    final Set<String> sent = new HashSet<>();
    final List<String> arrived = new ArrayList<>();

    Route(String name, End from, Place source, End to, Place target) throws Exception {
      this.name = name;
      this.source = source;
      this.target = target;
      isExact = to.keys().get("protocol").equals("local");
      shovels.add(name, from, to);
    }

    void send(int count) throws Exception {
      List<String> texts = Place.numbered(rounds + "-" + sent.size() + "-", count);
      source.send(texts);
      sent.addAll(texts);
    }

    /** Returns the number of repeats. */
    int check() throws Exception {
      s.await("all messages of " + name, () -> {
        arrived.addAll(target.take());
        return Set.copyOf(arrived).containsAll(sent);
      }, arrived::size);
      s.equal(sent, Set.copyOf(arrived), "messages of " + name);
      s.check(!isExact || arrived.size() == sent.size(), name + " has " + arrived.size() + " of " + sent.size());
      return arrived.size() - sent.size();
    }
  }

  Faults(Scenario s, Servers servers, Shovels shovels) {
    this.s = s;
    this.servers = servers;
    this.shovels = shovels;
  }

  void run() throws Exception {
    nearIsFull();
    addRoutes();
    lostAcknowledgements();
    int count = Integer.parseInt(s.arg("rounds", "1"));
    for (int i = 0; i < count; i++) {
      killUnderLoad(List.of(servers.near));
      killUnderLoad(servers.far);
    }
    if (s.arg("silence", "false").equals("true")) {
      silence();
    }
    // A late repeat would precede these.
    send(all(), RocketClient.QUEUES);
    check("in the end");
  }

  private void nearIsFull() throws Exception {
    Map<String, Object> limit = Map.of("x-max-length", 3, "x-overflow", "reject-publish");
    End target = End.local("queue", "narrow").with("queue-args", limit);
    Place narrow = servers.nearJms.queue("narrow");
    for (Route route : List.of(
        new Route("full-a", shovels.openwire("queue", "i"), servers.farJms.queue("i"), target, narrow),
        new Route("full-b", shovels.rocketmq("J"), servers.farRocket.topic("J"), target, narrow))) {
      route.send(2 * RocketClient.QUEUES);
      shovels.awaitState(route.name, "blocked", "");
      route.check();
      shovels.awaitCount(route.name, "forwarded", route.sent.size());
      shovels.order("delete", route.name);
    }
    s.ok("a full local queue blocks a shovel from each source, and gets each message once");
  }

  private void addRoutes() throws Exception {
    JmsClient nearJms = servers.nearJms;
    JmsClient farJms = servers.farJms;
    RocketClient near = servers.nearRocket;
    RocketClient far = servers.farRocket;
    inward.add(new Route("queue-in", shovels.openwire("queue", "a"), farJms.queue("a"),
        End.local("queue", "a"), nearJms.queue("a")));
    inward.add(new Route("topic-in", shovels.rocketmq("B"), far.topic("B"), End.local("topic", "B"), near.topic("B")));
    inward.add(new Route("queue-to-topic", shovels.openwire("queue", "c"), farJms.queue("c"),
        shovels.rocketmq("C"), far.topic("C")));
    inward.add(new Route("topic-to-queue", shovels.rocketmq("D"), far.topic("D"),
        shovels.openwire("queue", "d"), farJms.queue("d")));
    outward.add(new Route("queue-out", End.local("queue", "e"), nearJms.queue("e"),
        shovels.openwire("queue", "e"), farJms.queue("e")));
    outward.add(new Route("topic-out", End.local("topic", "F"), near.topic("F"),
        shovels.rocketmq("F"), far.topic("F")));
    outward.add(new Route("partitions", End.local("topic", "G"), near.topic("G"),
        End.local("queue", "g"), nearJms.queue("g")));
    End stream = End.local("queue", "stream").with("queue-args", Map.of("x-queue-type", "stream"));
    outward.add(new Route("stream", stream, stream(), End.local("queue", "h"), nearJms.queue("h")));
    awaitRunning();
  }

  private Place stream() {
    return new Place() {
      @Override
      public void send(List<String> texts) throws Exception {
        servers.amqp(channel -> {
          for (String text : texts) {
            byte[] body = text.getBytes(StandardCharsets.UTF_8);
            channel.basicPublish("", "stream", MessageProperties.PERSISTENT_BASIC, body);
          }
        });
      }

      @Override
      public List<String> take() {
        throw new UnsupportedOperationException("it is only a source");
      }
    };
  }

  /** The near broker has stored messages whose acknowledgements the far one never reads. */
  private void lostAcknowledgements() throws Exception {
    servers.near.signal("STOP");
    send(inward, COUNT);
    // The dispatch follows the commit. A further round trip gives it time; the count below proves it.
    servers.farJms.queue("unused").take();
    signalFar("STOP");
    servers.near.signal("CONT");
    shovels.await("queue-in", "forwards", link -> link.path("forwarded").asLong() > 0);
    send(outward, COUNT);
    shovels.awaitCount("queue-out", "unconfirmed", COUNT);
    servers.near.kill();
    restart(servers.far);
    restart(List.of(servers.near));
    check("both sides are killed with acknowledgements and sends under way");
    shovels.await("queue-in", "drops repeats", link -> link.path("duplicates").asLong() > 0);
    s.ok("repeats from ActiveMQ's protocol are dropped after a restart");
  }

  private void killUnderLoad(List<BrokerProcess> victims) throws Exception {
    awaitRunning();
    servers.near.signal("STOP");
    send(inward, COUNT);
    servers.near.signal("CONT");
    send(outward.subList(0, 1 + rounds % outward.size()), COUNT);
    restart(victims);
    send(all(), RocketClient.QUEUES);
    check(victims.stream().map(it -> it.name).toList() + " killed");
  }

  private void silence() throws Exception {
    awaitRunning();
    send(inward, COUNT);
    signalFar("STOP");
    send(outward, COUNT);
    for (String name : List.of("queue-in", "queue-out", "topic-in", "topic-out")) {
      shovels.await(name, "gives up", link -> link.path("reason").asText().matches(".*(sent nothing|no response).*"));
    }
    signalFar("CONT");
    check("the far side is silent until the links give it up");

    awaitRunning();
    servers.near.signal("STOP");
    send(inward, COUNT);
    // ActiveMQ closes a connection after two periods of 30 s without a frame, at the latest.
    Thread.sleep(65_000);
    servers.near.signal("CONT");
    send(outward, COUNT);
    check("the near side is silent until the far side gives it up");
  }

  private void restart(List<BrokerProcess> victims) throws Exception {
    for (BrokerProcess victim : victims) {
      victim.kill();
    }
    for (BrokerProcess victim : victims) {
      victim.start(s);
      s.ok(victim.name + " listens again");
    }
    (victims.contains(servers.near) ? servers.nearRocket : servers.farRocket).awaitBroker();
  }

  private void signalFar(String signal) throws Exception {
    for (BrokerProcess server : servers.far) {
      server.signal(signal);
    }
  }

  private List<Route> all() {
    List<Route> all = new ArrayList<>(inward);
    all.addAll(outward);
    return all;
  }

  private void awaitRunning() throws Exception {
    for (Route route : all()) {
      shovels.awaitState(route.name, "running", "");
    }
  }

  private static void send(List<Route> routes, int count) throws Exception {
    for (Route route : routes) {
      route.send(count);
    }
  }

  private void check(String fault) throws Exception {
    int repeats = 0;
    for (Route route : all()) {
      repeats += route.check();
    }
    rounds++;
    s.ok(fault + ": nothing is lost, local targets have no repeats, remote ones " + repeats + " so far");
  }
}
