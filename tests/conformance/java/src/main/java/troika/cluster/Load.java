package troika.cluster;

import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import troika.Lines;
import troika.Scenario;
import troika.Timeouts;

/** What the programs of a cluster's load share. The harness's {@code cluster/load.rs} describes their dialogue. */
final class Load {
  static final String USER = "ann";
  static final String PASSWORD = "sesame";
  /** For connecting, and for an answer. */
  static final int TIMEOUT_MS = 3000;
  /** The most messages of a transaction, or that wait for their confirms. */
  static final int BURST = 4;

  private static final String PADDING = " ".repeat(100);

  private static volatile boolean draining;

  private final Scenario scenario;
  private final List<Thread> awaited = new ArrayList<>();

  /** Starts the roles of a program for one way to the cluster. */
  interface Roles {
    void start(Load load, String way, List<String> hosts) throws Exception;
  }

  /** One attempt of a role; it is repeated until it returns. */
  interface Attempt {
    void run(Record record) throws Exception;
  }

  /** A file of lines for the harness, and the next id if its role publishes. */
  static final class Record implements Lines {
    private final FileOutputStream out;
    long next = 1;

    private Record(String path) throws IOException {
      out = new FileOutputStream(path, true);
    }

    @Override
    public void write(String line) throws IOException {
      out.write((line + "\n").getBytes(StandardCharsets.UTF_8));
    }
  }

  private Load(Scenario scenario) {
    this.scenario = scenario;
  }

  static void run(String[] argv, Roles roles) {
    Scenario.run(argv, s -> {
      Timeouts.expectFaults();
      Load load = new Load(s);
      for (String way : s.arg("ways").split(",")) roles.start(load, way, List.of(s.arg(way).split(",")));
      if (s.line() == null) return;
      draining = true;
      for (Thread role : load.awaited) role.join();
      System.out.println("READY");
      s.line();
    });
  }

  /** Whether publishers should end. */
  static boolean drains() {
    return draining;
  }

  static String text(long id) {
    return id + PADDING;
  }

  static long id(byte[] body) {
    return Long.parseLong(new String(body, StandardCharsets.UTF_8).trim());
  }

  boolean has(String option) {
    return Boolean.parseBoolean(scenario.arg(option));
  }

  void pause() throws InterruptedException {
    Thread.sleep(Long.parseLong(scenario.arg("pause_ms")));
  }

  Record record(String file) throws IOException {
    return new Record(scenario.arg("records") + "/" + file);
  }

  /** Starts a role that ends when the load drains. */
  void awaited(String file, Attempt attempt) throws IOException {
    awaited.add(endless(file, attempt));
  }

  Thread endless(String file, Attempt attempt) throws IOException {
    Record record = record(file);
    Record errors = record(file + ".errors");
    Thread thread = new Thread(() -> repeat(attempt, record, errors), file);
    thread.start();
    return thread;
  }

  private void repeat(Attempt attempt, Record record, Record errors) {
    while (true) {
      try {
        attempt.run(record);
        return;
      } catch (Exception failure) {
        try {
          errors.write(Instant.now() + " " + failure + ", caused by " + failure.getCause());
          pause();
        } catch (IOException | InterruptedException e) {
          throw new IllegalStateException(e);
        }
      }
    }
  }
}
