package troika.rocketmq;

import static troika.Timeouts.ANSWER_MS;

import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RemotingClient;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import troika.Scenario;

/**
 * What mqadmin and the dashboard do with a running consumer: look into it (307, 223), have it consume a message
 * (309), and move its offsets (222), by the requests that they send.
 */
public final class Administered {
  public static void main(String[] argv) {
    Scenario.run(argv, Administered::body);
  }

  static void body(Scenario s) throws Exception {
    String topic = s.name("AdministeredTest");
    String group = s.name("CG_administered");
    DefaultMQProducer p = Rocket.producer(s, "PG_administered");
    String last = null;
    for (int i = 0; i < 10; i++) {
      last = p.send(Rocket.message(topic, "T", "m" + i)).getOffsetMsgId();
    }
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_administered", "one");
    c.subscribe(topic, "*");
    Queue<MessageExt> seen = Rocket.collect(c);
    c.start();
    s.await("ten messages", () -> seen.size() == 10);
    String client = c.buildMQClientId();

    Map<String, String> who = Map.of("consumerGroup", group, "clientId", client, "jstackEnable", "true");
    String info = text(ask(s, p, 307, who));
    s.check(info.contains(topic) && info.contains("mqTable"), "running info: " + info);
    s.check(info.contains("jstack"), "stack traces");
    s.ok("running info");

    s.await("the offsets of all messages in the consumer's status", () -> {
      String status = text(ask(s, p, 223, Map.of("topic", topic, "group", group)));
      return status.contains(client) && status.contains("\"topic\":\"" + topic + "\"}:");
    });
    s.ok("consumer status");

    Map<String, String> once = Map.of("consumerGroup", group, "clientId", client, "topic", topic, "msgId", last);
    String result = text(ask(s, p, 309, once));
    s.check(result.contains("CR_SUCCESS"), "consumed directly: " + result);
    s.equal(11, seen.size(), "messages with the one that a tool had consumed");
    s.ok("consumed directly");

    seen.clear();
    Map<String, String> back = Map.of("topic", topic, "group", group, "timestamp", "0", "isForce", "true");
    s.check(text(ask(s, p, 222, back)).contains("offsetTable"), "offsets that were moved");
    // Clients wait for ten seconds, and find their queues again within twenty.
    s.await("all messages again", () -> seen.size() >= 10);
    s.equal(Rocket.numbered("m", 10), Rocket.sortedTexts(seen), "all messages again");
    s.ok("offsets moved while the consumer runs");
    c.shutdown();
    p.shutdown();
  }

  static RemotingCommand ask(Scenario s, DefaultMQProducer p, int code, Map<String, String> fields)
      throws Exception {
    RemotingClient client =
        p.getDefaultMQProducerImpl().getmQClientFactory().getMQClientAPIImpl().getRemotingClient();
    String broker = p.getDefaultMQProducerImpl().getmQClientFactory().findBrokerAddressInPublish("broker-a");
    RemotingCommand request = RemotingCommand.createRequestCommand(code, null);
    fields.forEach(request::addExtField);
    RemotingCommand answer = client.invokeSync(broker, request, ANSWER_MS);
    s.equal(0, answer.getCode(), "code of the answer to " + code + ", " + answer.getRemark());
    return answer;
  }

  static String text(RemotingCommand answer) {
    return new String(answer.getBody(), StandardCharsets.UTF_8);
  }
}
