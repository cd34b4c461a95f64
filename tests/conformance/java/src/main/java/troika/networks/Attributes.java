package troika.networks;

import java.util.List;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Topic;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import troika.Scenario;
import troika.networks.Member.Client;

/** The effects of a connector's attributes that are not the default. */
final class Attributes {
  private final Scenario s;
  private final Traffic traffic;
  private final Relay relay;

  /** The bridge of {@code synced.>} passes the relay. */
  Attributes(Scenario s, Traffic traffic, Relay relay) {
    this.s = s;
    this.traffic = traffic;
    this.relay = relay;
  }

  void selectors(Member from, Member to) throws Exception {
    try (Client sender = from.client(); Client receiver = to.client()) {
      ActiveMQQueue queue = new ActiveMQQueue("chosen.one." + traffic.name());
      MessageConsumer choosy = receiver.session.createConsumer(queue, "JMSType = 'wanted'");
      for (String type : List.of("other", "wanted")) {
        Message message = sender.session.createTextMessage(type);
        message.setJMSType(type);
        sender.session.createProducer(queue).send(message);
      }
      s.equal("wanted", traffic.take(choosy), "the selected message");
      s.check(sender.session.createBrowser(queue).getEnumeration().hasMoreElements(), "the other message has stayed");
    }
    s.ok("without conduit, a selector holds at " + from.process.name);
  }

  /** One durable subscription ends and another begins while the bridge is down. */
  void synchronization(Member from, Member to) throws Exception {
    Topic ended = new ActiveMQTopic("synced." + traffic.name());
    Topic begun = new ActiveMQTopic("synced." + traffic.name());
    try (Client subscriber = new Client(Member.url(to.port), "reader")) {
      MessageConsumer consumer = subscriber.session.createDurableSubscriber(ended, "ended");
      traffic.awaitBridge(from, to);
      s.check(!from.isTroika || collects(from, ended), "the bridge has a subscription");
      relay.refuse(true);
      consumer.close();
      subscriber.session.unsubscribe("ended");
      // ActiveMQ lists them before its login, in one large frame.
      for (int i = 0; i < 60; i++) {
        subscriber.session.createDurableSubscriber(begun, "a subscription with a rather long name, number " + i);
      }
      subscriber.session.createDurableSubscriber(begun, "begun");
    }
    relay.refuse(false);
    traffic.awaitBridge(from, to);
    s.await("the subscription of the bridge ends", () -> !from.isTroika || !collects(from, ended));
    // ActiveMQ compares the lists in the background. The subscriber must stay away, so one of several has to arrive.
    try (Client sender = from.client()) {
      for (int i = 0; i < 10; i++) {
        Traffic.send(sender, begun, "news");
        traffic.awaitBridge(from, to);
      }
    }
    try (Client subscriber = new Client(Member.url(to.port), "reader")) {
      s.equal("news", traffic.take(subscriber.session.createDurableSubscriber(begun, "begun")), "the new subscription");
    }
    s.ok(from.process.name + " learns of the subscriptions that have changed while the bridge was down");
  }

  /** A binding is demand, and a message of AMQP's kind is converted. */
  void otherProtocol(Member troika, Member peer) throws Exception {
    String queue = traffic.name();
    troika.ask("queue", "declare", queue);
    troika.ask("binding", "add", "amq.topic", queue, "--key", "synced.to." + queue + ".#");
    try (Client local = troika.client(); Client remote = peer.client()) {
      MessageConsumer bound = local.session.createConsumer(new ActiveMQQueue(queue));
      s.await("a binding is demand", () -> {
        Traffic.send(remote, new ActiveMQTopic("synced.to." + queue + ".x"), "news");
        return bound.receive(100) != null;
      });
      MessageConsumer subscriber = remote.session.createConsumer(new ActiveMQTopic("synced.from"));
      traffic.awaitBridge(troika, peer);
      for (int i = 0; i < 2; i++) {
        troika.ask("send", "amq.topic", "synced.from", "--body", "text", "-H", "number=" + i);
        s.equal(i, (int) traffic.next(subscriber, "a converted message").getLongProperty("number"), "its header");
      }
    }
    s.ok("exchanges of " + troika.process.name + " take part in the network");
  }

  private static boolean collects(Member at, Topic topic) throws Exception {
    String number = topic.getTopicName().substring("synced.".length());
    return at.ask("queue", "list").lines().anyMatch(it -> it.matches(".*NC-DS_.*synced.*" + number + "\\b.*"));
  }
}
