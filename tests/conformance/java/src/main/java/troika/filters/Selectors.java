package troika.filters;

import static troika.JmsTimeouts.patient;

import java.lang.reflect.Field;
import java.util.*;
import javax.jms.*;
import javax.jms.InvalidSelectorException;
import javax.jms.Queue;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.filter.BooleanExpression;
import org.apache.activemq.filter.Expression;
import org.apache.activemq.filter.MessageEvaluationContext;
import org.apache.activemq.selector.SelectorParser;
import troika.Scenario;

/**
 * Random selectors find in a queue what ActiveMQ's own classes say they select.
 *
 * <p>ActiveMQ has no answer where it throws (arithmetic with a text, a double beside a float). Where it is
 * wrong we differ, see {@code docs/protocols/openwire.md}: it is asked of messages whose bytes and shorts are
 * ints, and what makes a zero with a sign is not asked.
 */
public final class Selectors {
  private static final Object[] VALUES = {
    true, false, (byte) 5, (byte) -1, (short) 5, (short) 300, 0, 1, 2, 5, 10, -4, Integer.MAX_VALUE, 5L, 3_000_000_000L,
    Long.MAX_VALUE, 0.5f, 1.5f, 0.1f, 1.5, 0.1, 5.0, 1e10, "", "a", "ab", "a%b", "a_b", "it's", "5", "1.5", "true",
    "\u00e9", "\ud83d\ude00x", "a\nb", null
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

  private static void ask(Scenario s, Random random) throws Exception {
    // The original has a run's suffix. Where it throws, its queue hands out nothing any more, and it
    // does not find characters beyond 16 bits.
    boolean isOriginal = !s.name("").isEmpty();
    List<Map<String, Object>> messages = messages(random, 40);
    Connection c = patient(new ActiveMQConnectionFactory(s.openwireUrl())).createConnection();
    c.start();
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Queue queue = session.createQueue(s.name("filters.selectors"));
    MessageProducer producer = session.createProducer(queue);
    for (int i = 0; i < messages.size(); i++) {
      Message m = session.createTextMessage("" + i);
      for (Map.Entry<String, Object> property : messages.get(i).entrySet()) {
        Object value = property.getValue();
        m.setObjectProperty(property.getKey(), isOriginal ? widened(value) : value);
      }
      producer.send(m);
    }
    Words words = new Words(random, false);
    int compared = 0;
    while (compared < 400) {
      String selector = words.filter();
      String verdicts = verdicts(selector, messages);
      // The client refuses before the broker is asked.
      if (verdicts.equals("invalid") || selector.isBlank()) continue;
      if (isOriginal && (verdicts.contains("?") || selector.contains("\ud83d"))) continue;
      StringBuilder found = new StringBuilder("0".repeat(messages.size()));
      QueueBrowser browser = session.createBrowser(queue, selector);
      for (Enumeration<?> e = browser.getEnumeration(); e.hasMoreElements(); ) {
        int at = Integer.parseInt(((TextMessage) e.nextElement()).getText());
        found.setCharAt(at, '1');
      }
      browser.close();
      for (int i = 0; i < messages.size(); i++) {
        if (verdicts.charAt(i) == '?') continue;
        s.equal(verdicts.charAt(i), found.charAt(i), selector + " of " + messages.get(i));
      }
      compared++;
    }
    c.close();
    s.ok(compared + " selectors over " + messages.size() + " messages");
  }

  private static void write(String file, Random random, int count) throws Exception {
    try (Cases cases = new Cases(file)) {
      cases.dialect("jms");
      Words words = new Words(random, false);
      List<Map<String, Object>> messages = List.of();
      for (int i = 0; i < count; i++) {
        if (i % 100 == 0) {
          messages = messages(random, 20);
          cases.messages(messages);
        }
        String selector = words.filter();
        // The client asks for everything then, and the broker never sees it.
        if (selector.isBlank()) continue;
        if (random.nextInt(10) == 0) selector = "convert_string_expressions:" + selector;
        cases.filter(selector, verdicts(selector, messages));
      }
    }
  }

  private static List<Map<String, Object>> messages(Random random, int count) {
    List<Map<String, Object>> messages = new ArrayList<>();
    for (int i = 0; i < count; i++) {
      Map<String, Object> message = new TreeMap<>();
      for (String name : Words.NAMES) {
        if (name.equals("none") || random.nextInt(8) == 0) continue;
        message.put(name, VALUES[random.nextInt(VALUES.length)]);
      }
      messages.add(message);
    }
    return messages;
  }

  /** Of each message 1 or 0, or ? where ActiveMQ has no answer, or none that we want. */
  private static String verdicts(String selector, List<Map<String, Object>> messages) throws Exception {
    BooleanExpression expression;
    // It keeps what converts texts under the name of what does not.
    SelectorParser.clearCache();
    try {
      expression = SelectorParser.parse(selector);
    } catch (InvalidSelectorException e) {
      return "invalid";
    }
    StringBuilder verdicts = new StringBuilder();
    for (Map<String, Object> properties : messages) {
      ActiveMQMessage message = new ActiveMQMessage();
      for (Map.Entry<String, Object> property : properties.entrySet()) {
        message.setProperty(property.getKey(), widened(property.getValue()));
      }
      MessageEvaluationContext context = new MessageEvaluationContext();
      context.setMessageReference(message);
      try {
        boolean matches = expression.matches(context);
        verdicts.append(makesNegativeZero(expression, context) ? '?' : matches ? '1' : '0');
      } catch (RuntimeException e) {
        verdicts.append('?');
      }
    }
    return verdicts.toString();
  }

  private static Object widened(Object value) {
    return value instanceof Byte || value instanceof Short ? ((Number) value).intValue() : value;
  }

  private static boolean makesNegativeZero(Object node, MessageEvaluationContext context) throws Exception {
    if (node instanceof Collection) {
      for (Object part : (Collection<?>) node) if (makesNegativeZero(part, context)) return true;
    }
    if (!(node instanceof Expression)) return false;
    try {
      Object value = ((Expression) node).evaluate(context);
      boolean isZero = value instanceof Number && ((Number) value).doubleValue() == 0;
      if (isZero && value.toString().startsWith("-")) return true;
    } catch (RuntimeException e) {
      // What is not reached need not have a value.
    }
    for (Class<?> type = node.getClass(); type != Object.class; type = type.getSuperclass()) {
      for (Field field : type.getDeclaredFields()) {
        if (java.lang.reflect.Modifier.isStatic(field.getModifiers()) || field.isSynthetic()) continue;
        field.setAccessible(true);
        Object part = field.get(node);
        if (part != node && makesNegativeZero(part, context)) return true;
      }
    }
    return false;
  }
}
