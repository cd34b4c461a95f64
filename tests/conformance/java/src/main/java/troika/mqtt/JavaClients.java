package troika.mqtt;

import java.util.Arrays;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import troika.Scenario;
import troika.Timeouts;

/**
 * Paho's two clients and HiveMQ's, also with JMS and RocketMQ, in one JVM.
 *
 * <p>With {@code original=NAME}, only the steps for that broker run, and their outcomes are printed without a verdict.
 * {@code only=TEXT} chooses steps by name.
 */
public final class JavaClients {
  final Scenario s;

  private JavaClients(Scenario s) {
    this.s = s;
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      JavaClients steps = new JavaClients(s);
      new Paho(s).run(steps);
      new Hivemq(s).run(steps);
      if (List.of("", "activemq").contains(s.arg("original", ""))) new Partners(s).run(steps);
    });
  }

  void step(String name, String expected, Callable<Object> body, String... originals) throws Exception {
    String original = s.arg("original", "");
    if (!name.contains(s.arg("only", "")) || !(original.isEmpty() || List.of(originals).contains(original))) return;
    System.out.println("next: " + name);
    String outcome = String.valueOf(body.call());
    if (original.isEmpty()) s.equal(expected, outcome, name);
    s.ok(name + " => " + outcome);
  }

  static String words(Object... values) {
    return Arrays.stream(values).map(String::valueOf).collect(Collectors.joining(" "));
  }

  static <T> T next(BlockingQueue<T> arrivals) throws InterruptedException {
    T next = arrivals.poll(Timeouts.ANSWER_MS, TimeUnit.MILLISECONDS);
    if (next == null) throw new AssertionError("nothing has arrived");
    return next;
  }
}
