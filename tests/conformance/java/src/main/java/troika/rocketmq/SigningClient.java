package troika.rocketmq;

import java.util.List;
import java.util.concurrent.Callable;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageQueue;
import troika.Scenario;

/** A producer and a consumer with the keys of one user. They stay connected while the user is changed. */
@SuppressWarnings("deprecation")
final class SigningClient {
  static final List<String> TOPICS = List.of("pay", "payroll", "news");
  static final String GROUP = "shop";

  private final Scenario s;
  private final DefaultMQProducer producer;
  private final DefaultMQPullConsumer consumer;

  SigningClient(Scenario s, String user, String secret) throws Exception {
    this.s = s;
    producer = Access.producer(s, user + secret, Access.keys(user, secret));
    consumer = new DefaultMQPullConsumer(GROUP, Access.keys(user, secret));
    consumer.setNamesrvAddr(s.nameserver());
    consumer.setInstanceName(user + secret + "-consumer");
    consumer.start();
  }

  /** Creates the topics, with a message each, and the group. */
  static void prepare(Scenario s, SigningTool tool, String admin, String secret) throws Exception {
    for (String topic : TOPICS) {
      tool.change("updateTopic -r 1 -w 1 -t " + topic);
    }
    tool.change("updateSubGroup -g " + GROUP);
    new SigningClient(s, admin, secret).expect("an administrator may do everything", "sp sp sp");
  }

  /** Waits until the user can do this with each topic: {@code s} is to send, {@code p} to pull. */
  void expect(String step, String wanted) throws Exception {
    String[] found = {""};
    try {
      s.await(step, () -> {
        found[0] = abilities();
        return found[0].equals(wanted);
      });
    } catch (AssertionError late) {
      s.equal(wanted, found[0], step);
    }
    s.ok(step);
  }

  private String abilities() {
    StringBuilder all = new StringBuilder();
    for (String topic : TOPICS) {
      MessageQueue queue = new MessageQueue(topic, "broker-a", 0);
      all.append(attempt("s", () -> producer.send(Rocket.message(topic, "T", "x"), queue).getMsgId()));
      all.append(attempt("p", () -> consumer.pull(queue, "*", 0, 1).getMsgFoundList().get(0))).append(' ');
    }
    return all.toString().trim();
  }

  private static String attempt(String letter, Callable<Object> work) {
    try {
      work.call();
      return letter;
    } catch (Exception e) {
      // Apache 4 refuses with code 1.
      String code = SigningTool.code(e);
      return code.equals("16") || e.toString().contains("AclException") ? "-" : "(" + code + ")";
    }
  }
}
