package troika;

/**
 * The time-outs of all Java clients. A busy machine exceeds the libraries' own, so they only catch a hang here.
 *
 * <p>{@link RocketmqTimeouts} applies to every client of the process. A factory of AMQP or JMS connections must pass
 * {@link AmqpTimeouts} or {@link JmsTimeouts}, which a test of the harness checks.
 */
public final class Timeouts {
  /** For a handshake, an answer, or a message that must come. */
  public static final int ANSWER_MS = 60_000;

  private static volatile boolean expectsFaults;

  private Timeouts() {}

  /** Leaves later RocketMQ clients their own time-outs, by which a load notices a dead server. */
  public static void expectFaults() {
    expectsFaults = true;
  }

  static boolean expectsFaults() {
    return expectsFaults;
  }

  /** Must precede the start of the first client. */
  public static void install() throws ReflectiveOperationException {
    try {
      Class.forName("org.apache.rocketmq.client.impl.MQClientManager", false, Timeouts.class.getClassLoader());
    } catch (ClassNotFoundException expected) {
      return;
    }
    // By name, because this class is also compiled without RocketMQ's jars.
    Class.forName("troika.RocketmqTimeouts").getDeclaredMethod("install").invoke(null);
  }
}
