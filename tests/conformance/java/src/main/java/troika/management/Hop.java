package troika.management;

import com.rabbitmq.http.client.Client;
import com.rabbitmq.http.client.ClientParameters;
import com.rabbitmq.http.client.GetAckMode;
import com.rabbitmq.http.client.GetEncoding;
import com.rabbitmq.http.client.domain.ExchangeInfo;
import com.rabbitmq.http.client.domain.OutboundMessage;
import com.rabbitmq.http.client.domain.PolicyInfo;
import com.rabbitmq.http.client.domain.QueryParameters;
import com.rabbitmq.http.client.domain.QueueInfo;
import com.rabbitmq.http.client.domain.UserPermissions;
import java.util.List;
import java.util.Map;
import troika.Scenario;

/** The Java client Hop: declares, publishes, gets, and reads what the HTTP API shows. */
public final class Hop {
  private Hop() {}

  public static void main(String[] argv) {
    Scenario.run(argv, Hop::run);
  }

  private static void run(Scenario s) throws Exception {
    String url = "http://" + s.host() + ":" + s.arg("management") + "/api/";
    Client client = new Client(new ClientParameters().url(url).username("guest").password("guest"));
    String vhost = s.name("hop");
    node(s, client);
    client.createVhost(vhost, "of Java", "a", "b");
    s.equal("of Java", client.getVhost(vhost).getDescription(), "description");
    access(s, client, vhost);
    declarations(s, client, vhost);
    messages(s, client, vhost);
    client.deleteVhost(vhost);
    s.check(client.getVhost(vhost) == null, "the virtual host is gone");
  }

  private static void node(Scenario s, Client client) {
    s.check(client.getOverview().getObjectTotals().getExchanges() > 0, "exchanges are counted");
    s.check(client.getNodes().get(0).isRunning(), "the node runs");
    s.equal("guest", client.whoAmI().getName(), "user");
    s.check(client.alivenessTest("/"), "it is alive");
    client.healthCheckClusterAlarms();
    client.healthCheckProtocolListener("amqp");
    s.ok("node");
  }

  private static void access(Scenario s, Client client, String vhost) {
    client.createUser(vhost, "sesame".toCharArray(), List.of("management"));
    client.updatePermissions(vhost, vhost, new UserPermissions("^a", ".*", ".*"));
    s.equal(1, client.getPermissionsOf(vhost).size(), "permissions");
    s.equal(List.of("management"), client.getUser(vhost).getTags(), "tags");
    client.deleteUser(vhost);
    s.ok("access");
  }

  private static void declarations(Scenario s, Client client, String vhost) throws Exception {
    client.declareQueue(vhost, "q", new QueueInfo(true, false, false, Map.of("x-max-length", 10)));
    client.declareExchange(vhost, "x", new ExchangeInfo("topic", true, false));
    client.bindQueue(vhost, "q", "x", "a.#", Map.of("n", 1));
    s.equal("a.#", client.getQueueBindingsBetween(vhost, "x", "q").get(0).getRoutingKey(), "key");
    client.declarePolicy(vhost, "p", new PolicyInfo("^q", 1, "queues", Map.of("max-length", 5)));
    s.await("the policy", () -> "p".equals(client.getQueue(vhost, "q").getPolicy()));
    client.deletePolicy(vhost, "p");
    QueryParameters page = new QueryParameters().name("q").pagination().pageSize(10).query();
    s.equal(1, client.getQueues(vhost, page).getItems().length, "queues on the page");
    s.ok("declarations");
  }

  private static void messages(Scenario s, Client client, String vhost) throws Exception {
    OutboundMessage message = new OutboundMessage().payload("grün").utf8Encoded();
    s.check(client.publish(vhost, "x", "a.b", message), "it is routed");
    s.check(!client.publish(vhost, "x", "b", message), "it is not routed");
    s.equal(
        "grün",
        client.get(vhost, "q", 1, GetAckMode.NACK_REQUEUE_TRUE, GetEncoding.AUTO).get(0).getPayload(),
        "body");
    s.await("the message", () -> client.getQueue(vhost, "q").getMessagesReady() == 1);
    client.purgeQueue(vhost, "q");
    s.await("an empty queue", () -> client.getQueue(vhost, "q").getMessagesReady() == 0);
    s.ok("messages");
  }
}
