package troika.amqp10;

import java.util.Arrays;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;
import troika.Scenario;

/**
 * Runs steps that have an expected outcome.
 *
 * <p>With {@code original=NAME}, only the steps for that broker run, and their outcomes are printed without a verdict.
 * {@code only=TEXT} chooses steps by name.
 */
final class Steps<C extends AutoCloseable> {
  /** Gets a new client, and returns the outcome. */
  interface Step<C> {
    Object outcome(C client) throws Exception;
  }

  private final Scenario s;
  private final Callable<C> clients;
  private final boolean isCompared;

  Steps(Scenario s, Callable<C> clients) {
    this.s = s;
    this.clients = clients;
    isCompared = !s.arg("original", "").isEmpty();
  }

  /** A step that also runs with the original. */
  void compared(String name, String expected, Step<C> step) throws Exception {
    if (!name.contains(s.arg("only", ""))) return;
    System.out.println("next: " + name);
    try (C client = clients.call()) {
      String outcome = String.valueOf(step.outcome(client));
      if (!isCompared) s.equal(expected, outcome, name);
      s.ok(name + " => " + outcome);
    }
  }

  /** A step that needs a protocol or a dialect that the original lacks, or a restart. */
  void own(String name, String expected, Step<C> step) throws Exception {
    if (!isCompared) compared(name, expected, step);
  }

  static String words(Object... values) {
    return Arrays.stream(values).map(String::valueOf).collect(Collectors.joining(" "));
  }

  /** The class of the exception, or what the action returns. */
  static String attempt(Callable<?> action) {
    try {
      return String.valueOf(action.call());
    } catch (Exception refusal) {
      return refusal.getClass().getSimpleName();
    }
  }
}
