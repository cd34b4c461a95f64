package troika;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.function.LongSupplier;

/**
 * One run of one scenario: its arguments, its waits and its dialogue with the harness.
 *
 * <p>Arguments are {@code key=value} words. The harness gives {@code host}, {@code amqp}, {@code openwire},
 * {@code nameserver} and {@code run} (a suffix that keeps names apart where a broker outlives one scenario).
 * Exit codes: 0 passed, 1 failed. The process is halted at the end, because several of the clients leave threads
 * behind that would keep it alive. The harness ends a scenario that prints no {@code ok} for a long time.
 */
public final class Scenario {
  /** A scenario's body; whatever it throws is the reason of the failure. */
  public interface Body {
    void run(Scenario s) throws Exception;
  }

  /** Something that becomes true in time. */
  public interface Condition {
    boolean holds() throws Exception;
  }

  /** The seconds of an idle machine that a wait may take. The harness allows a step some more. */
  private static final int PATIENCE_S = 100;

  private final Map<String, String> args = new HashMap<>();
  private final BufferedReader stdin =
      new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

  private Scenario(String[] argv) {
    for (String word : argv) {
      int eq = word.indexOf('=');
      if (eq < 0) throw new IllegalArgumentException("argument \"" + word + "\" is not key=value");
      args.put(word.substring(0, eq), word.substring(eq + 1));
    }
  }

  /** Runs {@code body} and ends the process with its verdict. */
  public static void run(String[] argv, Body body) {
    Scenario s = new Scenario(argv);
    int code = 0;
    try {
      Timeouts.install();
      body.run(s);
      System.out.println("passed");
    } catch (Throwable e) {
      System.out.println("FAILED " + e);
      e.printStackTrace(System.out);
      code = 1;
    }
    System.out.flush();
    Runtime.getRuntime().halt(code);
  }

  public String arg(String key) {
    String value = args.get(key);
    if (value == null) throw new IllegalArgumentException("argument " + key + "= is missing");
    return value;
  }

  public String arg(String key, String otherwise) {
    return args.getOrDefault(key, otherwise);
  }

  public String host() {
    return arg("host", "127.0.0.1");
  }

  public int amqpPort() {
    return Integer.parseInt(arg("amqp", "5672"));
  }

  public int openwirePort() {
    return Integer.parseInt(arg("openwire", "61616"));
  }

  /** The OpenWire address, with the transport options of the run (argument {@code options}). */
  public String openwireUrl() {
    String options = arg("options", "");
    return "tcp://" + host() + ":" + openwirePort() + (options.isEmpty() ? "" : "?" + options);
  }

  /** Both OpenWire addresses where a second server stands by, for the failover transport; else the one. */
  public String openwireUrls() {
    String standby = arg("standby_openwire", "");
    String url = openwireUrl();
    return standby.isEmpty() ? url : url + "," + url.replace(":" + openwirePort(), ":" + standby);
  }

  /** The name server, or both. */
  public String nameserver() {
    String standby = arg("standby_nameserver", "");
    String address = host() + ":" + arg("nameserver", "9876");
    return standby.isEmpty() ? address : address + ";" + host() + ":" + standby;
  }

  /** A name of this run. */
  public String name(String base) {
    return base + arg("run", "");
  }

  /** Says what was just proven. */
  public void ok(String what) {
    System.out.println("ok " + what);
    System.out.flush();
  }

  public void check(boolean holds, String what) {
    if (!holds) throw new AssertionError(what);
  }

  public void equal(Object expected, Object actual, String what) {
    boolean same =
        expected instanceof byte[] && actual instanceof byte[]
            ? Arrays.equals((byte[]) expected, (byte[]) actual)
            : Objects.equals(expected, actual);
    if (!same) {
      throw new AssertionError(what + ": expected <" + expected + ">, found <" + actual + ">");
    }
  }

  /** Waits until {@code condition} holds, or fails naming {@code what}. */
  public void await(String what, Condition condition) throws Exception {
    within(PATIENCE_S, what, condition);
  }

  /** The same for a long job: the time begins again when {@code progress} changes. */
  public void await(String what, Condition condition, LongSupplier progress) throws Exception {
    poll(PATIENCE_S, what, condition, progress);
  }

  /** The same where the time is what is tested. The seconds are an idle machine's. */
  public void within(int seconds, String what, Condition condition) throws Exception {
    poll(seconds, what, condition, () -> 0);
  }

  private static void poll(int seconds, String what, Condition condition, LongSupplier progress) throws Exception {
    double waited = 0;
    long before = System.nanoTime();
    long last = progress.getAsLong();
    while (!condition.holds()) {
      long now = System.nanoTime();
      long state = progress.getAsLong();
      waited = state == last ? waited + (now - before) / 1e9 / slowdown() : 0;
      if (waited > seconds) throw new AssertionError("in " + seconds + " s not seen: " + what);
      before = now;
      last = state;
      // A long wait leaves the processor to the server.
      Thread.sleep(Math.min(100, 20 + (long) (waited * 100)));
    }
  }

  /** How many times longer than on an idle machine a thread takes at this moment. */
  private static double slowdown() throws IOException {
    String threads = Files.readString(Path.of("/proc/loadavg")).split(" ")[3];
    double runnable = Integer.parseInt(threads.split("/")[0]);
    return Math.max(1, runnable / Runtime.getRuntime().availableProcessors());
  }

  /** Asks the harness to SIGKILL the server and returns when it listens again on the same ports. */
  public void killServer() throws IOException {
    tellHarness("KILL ME", "RESTARTED");
  }

  /** Has an operator's command executed: `troika` with these words. */
  public void operate(String... words) throws IOException {
    tellHarness("OPERATE " + String.join(" ", words), "DONE");
  }

  /** Reads one line from the harness; null at its end. */
  public String line() throws IOException {
    return stdin.readLine();
  }

  private void tellHarness(String word, String answer) throws IOException {
    System.out.println(word);
    System.out.flush();
    String line = stdin.readLine();
    if (!answer.equals(line)) throw new IOException("the harness answered " + line + " to " + word);
  }
}
