package troika.filters;

import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.filter.FilterFactory;
import org.apache.rocketmq.filter.expression.EvaluationContext;
import org.apache.rocketmq.filter.expression.Expression;
import org.apache.rocketmq.filter.expression.MQFilterException;
import troika.Scenario;

/** Pulls with random SQL92 filters get what Apache's own filter classes let through. */
public final class Sql92 {
  private static final String[] VALUES = {
    "0", "1", "2", "5", "10", "-4", "+5", "5.0", "1.5", ".5", "1e1", "3000000000", "9223372036854775808", "Infinity",
    "inf", "NaN", "5d", " 5", "true", "TRUE", "false", "a", "ab", "a%b", "a_b", "it's", "\u00e9",
    "\ud83d\ude00x", "a\nb"
  };

  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          Random random = new Random(Long.parseLong(s.arg("seed", "5")));
          String file = s.arg("out", "");
          if (file.isEmpty()) ask(s, random);
          else write(file, random, Integer.parseInt(s.arg("count", "100000")));
        });
  }

  @SuppressWarnings("deprecation")
  private static void ask(Scenario s, Random random) throws Exception {
    String topic = s.name("FilterTest");
    DefaultMQProducer p = new DefaultMQProducer(s.name("PG_filters"));
    p.setNamesrvAddr(s.nameserver());
    p.start();
    List<Map<String, String>> messages = messages(random, 40);
    for (int i = 0; i < messages.size(); i++) {
      Message m = new Message(topic, ("" + i).getBytes(StandardCharsets.UTF_8));
      messages.get(i).forEach(m::putUserProperty);
      p.send(m, (queues, message, arg) -> queues.get(0), null);
    }
    DefaultMQPullConsumer c = new DefaultMQPullConsumer(s.name("CG_filters"));
    c.setNamesrvAddr(s.nameserver());
    c.start();
    MessageQueue queue =
        c.fetchSubscribeMessageQueues(topic).stream().min(Comparator.naturalOrder()).get();
    // The client learns the broker's version from a heartbeat, and where it is from a pull.
    c.pull(queue, "*", 0, 1);
    MQClientInstance client = c.getDefaultMQPullConsumerImpl().getRebalanceImpl().getmQClientFactory();
    s.await(
        "a heartbeat",
        () -> client.findBrokerAddressInSubscribe(queue.getBrokerName(), 0, false).getBrokerVersion() > 0);
    Words words = new Words(random, true);
    for (int compared = 0; compared < 400; compared++) {
      String filter = words.filter();
      String verdicts = verdicts(filter, messages);
      String found = pulled(c, queue, filter, messages.size());
      if (verdicts.equals("invalid") || found.equals("invalid")) {
        // Apache's own broker, which has a run's suffix, answers such a pull with everything.
        boolean isApache = !s.name("").isEmpty();
        s.equal(verdicts, isApache && !found.contains("0") ? "invalid" : found, filter);
        continue;
      }
      for (int i = 0; i < messages.size(); i++) {
        if (verdicts.charAt(i) == '?') continue;
        s.equal(verdicts.charAt(i), found.charAt(i), filter + " of " + messages.get(i));
      }
    }
    c.shutdown();
    p.shutdown();
    s.ok("400 filters over " + messages.size() + " messages");
  }

  private static String pulled(DefaultMQPullConsumer c, MessageQueue queue, String filter, int count)
      throws Exception {
    StringBuilder found = new StringBuilder("0".repeat(count));
    for (long next = 0; next < count; ) {
      PullResult result;
      try {
        result = c.pull(queue, MessageSelector.bySql(filter), next, 32);
      } catch (MQBrokerException e) {
        if (e.getResponseCode() == 23) return "invalid";
        throw e;
      }
      if (result.getMsgFoundList() != null) {
        for (MessageExt m : result.getMsgFoundList()) found.setCharAt((int) m.getQueueOffset(), '1');
      }
      next = result.getNextBeginOffset();
    }
    return found.toString();
  }

  private static void write(String file, Random random, int count) throws Exception {
    try (Cases cases = new Cases(file)) {
      cases.dialect("rocketmq");
      Words words = new Words(random, true);
      List<Map<String, String>> messages = List.of();
      for (int i = 0; i < count; i++) {
        if (i % 100 == 0) {
          messages = messages(random, 20);
          cases.messages(messages);
        }
        String filter = words.filter();
        cases.filter(filter, verdicts(filter, messages));
      }
    }
  }

  private static List<Map<String, String>> messages(Random random, int count) {
    List<Map<String, String>> messages = new ArrayList<>();
    for (int i = 0; i < count; i++) {
      Map<String, String> message = new TreeMap<>();
      for (String name : Words.NAMES) {
        if (name.equals("none") || random.nextInt(8) == 0) continue;
        message.put(name, VALUES[random.nextInt(VALUES.length)]);
      }
      messages.add(message);
    }
    return messages;
  }

  /**
   * Of each message 1 or 0. What fails is 0, as in Apache's broker; only where its classes are at odds with
   * themselves ({@code TRUE = p} fails, {@code p = TRUE} does not) they have no answer.
   */
  private static String verdicts(String filter, List<Map<String, String>> messages) {
    Expression expression;
    try {
      expression = FilterFactory.INSTANCE.get("SQL92").compile(filter);
    } catch (MQFilterException e) {
      return "invalid";
    }
    StringBuilder verdicts = new StringBuilder();
    for (Map<String, String> properties : messages) {
      EvaluationContext context =
          new EvaluationContext() {
            @Override
            public Object get(String name) {
              return properties.get(name);
            }

            @Override
            public Map<String, Object> keyValues() {
              return new HashMap<>(properties);
            }
          };
      try {
        verdicts.append(Boolean.TRUE.equals(expression.evaluate(context)) ? '1' : '0');
      } catch (ClassCastException e) {
        verdicts.append('?');
      } catch (Exception e) {
        verdicts.append('0');
      }
    }
    return verdicts.toString();
  }
}
