package troika.rocketmq;

import java.net.InetSocketAddress;
import java.util.*;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;
import troika.Scenario;

/**
 * A client of another machine, with the right keys, with wrong ones and without. The argument {@code keys} tells
 * whether they are needed or ignored.
 */
public final class Access {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          boolean needed = s.arg("keys").equals("needed");
          String user = s.arg("user", "ann");
          use(s, "right", keys(user, "signing secret"));
          Map<String, RPCHook> others = new LinkedHashMap<>();
          others.put("wrong", keys(user, "another secret"));
          others.put("unknown", keys("rocketmq2", "12345678"));
          others.put("none", null);
          for (Map.Entry<String, RPCHook> other : others.entrySet()) {
            if (needed) refused(s, other.getKey(), other.getValue());
            else use(s, other.getKey(), other.getValue());
          }
        });
  }

  static RPCHook keys(String accessKey, String secretKey) {
    return new AclClientRPCHook(new SessionCredentials(accessKey, secretKey));
  }

  static DefaultMQProducer producer(Scenario s, String name, RPCHook hook) throws Exception {
    DefaultMQProducer p = new DefaultMQProducer(s.name("PG_" + name), hook);
    p.setNamesrvAddr(s.nameserver());
    // Otherwise clients of one process share their connections and the first one's keys.
    p.setInstanceName(name);
    p.start();
    return p;
  }

  static void use(Scenario s, String name, RPCHook hook) throws Exception {
    String topic = s.name("Access_" + name);
    DefaultMQProducer p = producer(s, name, hook);
    // The first request on the connection to the broker is this message.
    byte[] large = new byte[1_000_000];
    new Random(7).nextBytes(large);
    p.send(new Message(topic, "TagA", large));
    SendResult sent = p.send(Rocket.message(topic, "TagA", "small"));
    MessageExt looked = p.viewMessage(topic, sent.getOffsetMsgId());
    s.equal("small", Rocket.text(looked), "by offset message id");

    DefaultMQPushConsumer c =
        new DefaultMQPushConsumer(s.name("CG_" + name), hook, new AllocateMessageQueueAveragely());
    c.setNamesrvAddr(s.nameserver());
    c.setInstanceName(name + "-consumer");
    c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    c.subscribe(topic, "*");
    Queue<MessageExt> seen = Rocket.collect(c);
    c.start();
    s.await("both messages", () -> seen.size() >= 2);
    MessageExt got = seen.stream().filter(m -> Rocket.text(m).equals("small")).findFirst().get();
    InetSocketAddress storeHost = (InetSocketAddress) got.getStoreHost();
    s.equal(s.host(), storeHost.getAddress().getHostAddress(), "store host");
    c.shutdown();
    p.shutdown();
    s.ok("keys: " + name);
  }

  static void refused(Scenario s, String name, RPCHook hook) throws Exception {
    DefaultMQProducer p = producer(s, name, hook);
    try {
      p.send(Rocket.message(s.name("Access_" + name), "TagA", "x"));
      throw new AssertionError("accepted with keys: " + name);
    } catch (org.apache.rocketmq.client.exception.MQClientException
        | org.apache.rocketmq.client.exception.MQBrokerException e) {
      s.ok("refused with keys " + name + ": " + e.getMessage().lines().findFirst().get());
    }
    p.shutdown();
  }
}
