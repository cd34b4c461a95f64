package troika.networks;

import java.util.List;
import javax.jms.Destination;
import javax.jms.MessageConsumer;
import javax.jms.Topic;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import troika.Scenario;
import troika.networks.Member.Client;

/** A cluster is one broker of a network. Its leader is killed, and then paused, while a duplex bridge is busy. */
final class Elections {
  /** More than the prefetch. */
  private static final int BACKLOG = 1_200;

  private final Scenario s;
  private final Traffic traffic;
  private final List<Member> nodes;
  private final Member peer;

  Elections(Scenario s, Traffic traffic, List<Member> nodes, Member peer) {
    this.s = s;
    this.traffic = traffic;
    this.nodes = nodes;
    this.peer = peer;
  }

  void play() throws Exception {
    for (Member node : nodes) {
      s.await(node.process.name + " listens", node::listens);
    }
    underLoad("KILL");
    underLoad("STOP");
  }

  /** The leader that {@code asked} knows, unless that is {@code former}. */
  private Member awaitLeader(Member asked, Member former) throws Exception {
    Member[] found = {null};
    s.await("a leader", () -> {
      String status = asked.tryToAsk("cluster", "status", "--json");
      // Former leaders are indented further.
      String field = "\n  \"leader\": \"";
      found[0] = nodes.stream().filter(it -> status.contains(field + it.nodeName())).findAny().orElse(former);
      return found[0] != former;
    });
    return found[0];
  }

  private void underLoad(String signal) throws Exception {
    Member leader = awaitLeader(nodes.get(0), null);
    Member follower = nodes.get((nodes.indexOf(leader) + 1) % nodes.size());
    Topic topic = new ActiveMQTopic(traffic.name());
    try (Client subscriber = new Client(Member.url(peer.port), "reader")) {
      subscriber.session.createDurableSubscriber(topic, signal);
      traffic.awaitBridge(follower, peer);
    }
    Destination inward = new ActiveMQQueue(traffic.name());
    Destination outward = new ActiveMQQueue(traffic.name());
    Traffic.fill(peer, inward, BACKLOG);
    Traffic.fill(follower, outward, BACKLOG);
    // They acknowledge nothing, so that only the bridge can cause a repeat.
    Client atCluster = follower.client();
    Client atPeer = peer.client();
    MessageConsumer one = atCluster.session.createConsumer(inward);
    MessageConsumer other = atPeer.session.createConsumer(outward);
    traffic.next(one, "the bridge has begun");
    traffic.next(other, "the bridge has begun");
    leader.process.signal(signal);
    awaitLeader(follower, leader);
    atCluster.abandon();
    atPeer.abandon();
    s.await("the cluster serves", follower::listens);
    int repeats = traffic.drain(peer, follower, inward, BACKLOG) + traffic.drain(follower, peer, outward, BACKLOG);
    try (Client sender = follower.client()) {
      Traffic.send(sender, topic, "news");
    }
    try (Client subscriber = new Client(Member.url(peer.port), "reader")) {
      s.equal("news", traffic.take(subscriber.session.createDurableSubscriber(topic, signal)), "a subscription");
    }
    s.check(follower.ask("bridge", "list").contains("running"), "a follower shows the bridge");
    if (signal.equals("STOP")) {
      leader.process.signal("CONT");
      awaitLeader(leader, leader);
    } else {
      leader.process.kill();
      leader.start();
    }
    traffic.awaitBridge(peer, follower);
    s.ok("no message is lost when the leader gets SIG" + signal + "; " + repeats + " were repeated");
  }
}
