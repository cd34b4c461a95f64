package troika;

import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Semaphore;

/** One publisher and one consumer of the soak. The harness's {@code cluster/soak/clients.rs} describes the dialogue. */
public final class SoakFlow {
  /** A publisher or consumer on one connection. After a failure it is called again, with a random node. */
  public interface Role {
    void run(SoakFlow flow, String host) throws Exception;
  }

  /** Sends a message, and waits for its confirm. */
  public interface Sender {
    void send(byte[] body) throws Exception;
  }

  public record Kind(Role publisher, Role consumer) {}

  public static final int POLL_MS = 100;
  private static final int RETRY_MS = 300;

  public final String name;
  public final long lifetimeMs;
  private final byte[] noise;
  private final Semaphore ordered = new Semaphore(0);
  private long confirmed;
  private boolean isSending;
  private boolean isPresent;

  private SoakFlow(String name, int size, long lifetimeMs) {
    this.name = name;
    this.lifetimeMs = lifetimeMs;
    noise = new byte[size];
    new Random().nextBytes(noise);
  }

  /** Executes the harness's commands until its input ends. */
  public static void obey(Scenario s, Map<String, Kind> kinds) throws Exception {
    Map<String, SoakFlow> flows = new HashMap<>();
    for (String line = s.line(); line != null; line = s.line()) {
      String[] words = line.split(" ");
      switch (words[0]) {
        case "flow" -> {
          SoakFlow flow = new SoakFlow(words[1], Integer.parseInt(words[3]), Long.parseLong(words[4]));
          flows.put(flow.name, flow);
          flow.start(kinds.get(words[2]), s.arg("hosts").split(","));
        }
        case "send" -> flows.get(words[1]).ordered.release(Integer.parseInt(words[2]));
        case "come", "leave" -> flows.get(words[1]).setPresent(words[0].equals("come"));
        default -> throw new IllegalArgumentException(line);
      }
    }
  }

  /** Sends what the harness orders. It ends only with a failure, and the next call repeats that message. */
  public void publish(Sender sender) throws Exception {
    while (true) {
      if (!isSending) ordered.acquire();
      isSending = true;
      sender.send(body(confirmed + 1));
      isSending = false;
      say("confirmed", ++confirmed);
    }
  }

  public void subscribed() {
    say("subscribed", "");
  }

  public void receive(byte[] body) {
    long id = ByteBuffer.wrap(body).getLong();
    say(Arrays.equals(body, body(id)) ? "received" : "damaged", id);
  }

  public synchronized boolean isPresent() {
    return isPresent;
  }

  private synchronized void setPresent(boolean present) {
    isPresent = present;
    notifyAll();
  }

  private synchronized void awaitPresence() throws InterruptedException {
    while (!isPresent) wait();
  }

  private void start(Kind kind, String[] hosts) {
    Role consumer = (flow, host) -> {
      awaitPresence();
      kind.consumer().run(flow, host);
    };
    new Thread(() -> repeat(kind.publisher(), hosts), name).start();
    new Thread(() -> repeat(consumer, hosts), name).start();
  }

  private void repeat(Role role, String[] hosts) {
    int pauseMs = 0;
    while (true) {
      try {
        Thread.sleep(pauseMs);
        role.run(this, hosts[new Random().nextInt(hosts.length)]);
        pauseMs = 0;
      } catch (Exception failure) {
        say("failed", (failure + ", caused by " + failure.getCause()).replace('\n', ' '));
        pauseMs = RETRY_MS;
      }
    }
  }

  private byte[] body(long id) {
    return ByteBuffer.wrap(noise.clone()).putLong(id).putLong(noise.length - Long.BYTES, id).array();
  }

  private void say(String event, Object detail) {
    System.out.println(event + " " + name + " " + detail);
  }
}
