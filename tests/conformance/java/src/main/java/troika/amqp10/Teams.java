package troika.amqp10;

import static troika.JmsTimeouts.patient;
import static troika.amqp10.Amqp10Timeouts.patientJms;
import static troika.amqp10.JmsPeer.take;

import java.util.ArrayList;
import java.util.List;
import javax.jms.JMSException;
import javax.jms.MessageConsumer;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import troika.Scenario;

/** The JMS clients of two teams use the same client ids and names. {@code teams.py} adds the other protocols. */
public final class Teams {
  private final String name;
  private final JmsPeer openwire;
  private final JmsPeer qpid;
  private final List<MessageConsumer> subscribers = new ArrayList<>();

  private Teams(Scenario s, String name) throws JMSException {
    this.name = name;
    String password = name + "-password";
    ActiveMQConnectionFactory factory = patient(new ActiveMQConnectionFactory(name, password, s.openwireUrl()));
    factory.setClientID("app");
    openwire = new JmsPeer(s, factory);
    String url = "amqp://" + s.host() + ":" + s.amqpPort() + "?jms.clientID=service";
    qpid = new JmsPeer(s, patientJms(new JmsConnectionFactory(name, password, url)));
    for (JmsPeer peer : List.of(openwire, qpid)) {
      subscribers.add(peer.session.createDurableSubscriber(peer.topic("prices"), "audit"));
    }
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      List<Teams> teams = List.of(new Teams(s, "red"), new Teams(s, "blue"));
      for (Teams team : teams) {
        team.openwire.send(team.openwire.queue("orders"), team.name + " 1", team.name + " 2", team.name + " 3");
        team.qpid.send(team.qpid.topic("prices"), team.name);
      }
      for (Teams team : teams) {
        s.equal(List.of(team.name + " 1"), team.qpid.take(team.qpid.queue("orders"), 1), "the first order");
        team.expectPrice(s, team.name);
      }
      s.ok("queues, client ids and durable subscriptions");
      System.out.println("READY");
      for (Teams team : teams) team.expectPrice(s, team.name + " by STOMP");
      s.ok("topics across protocols");
    });
  }

  private void expectPrice(Scenario s, String text) throws JMSException {
    for (MessageConsumer subscriber : subscribers) s.equal(List.of(text), take(subscriber, 1), "the next price");
  }
}
