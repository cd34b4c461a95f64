package troika.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.concurrent.locks.LockSupport;

/**
 * The producer and the consumer of one team's {@code orders}. A message has its team, its number and its time.
 *
 * <ul>
 *   <li>{@code start TEAM HOST…} starts the consumer.
 *   <li>{@code send RATE} waits for the answers to all sends. Then it marks, and offers so many messages a second.
 *   <li>{@code mark} begins the period that {@code report} describes.
 *   <li>{@code report} prints the fields of the harness's {@code TeamReport}, or fails after a wrong delivery.
 * </ul>
 */
abstract class Team implements Steps.Step {
  static final String ORDERS = "orders";
  static final int RETRY_MS = 200;
  private static final long SECOND_NS = 1_000_000_000;

  /** The answer to a send. After a failure, the message may be stored or not. */
  enum Answer { CONFIRMED, REFUSED, FAILED }

  /** Does not wait for the answer, and later passes it to {@link Team#answered}. */
  interface Sender {
    void send(int number, String text) throws Exception;
  }

  /** A producer, and what ends it. */
  record Producer(Sender sender, AutoCloseable connection) {}

  String name;
  List<String> hosts;

  private final BitSet unanswered = new BitSet();
  private final BitSet confirmed = new BitSet();
  private final BitSet refused = new BitSet();
  private final BitSet received = new BitSet();
  private final List<Long> latenciesNs = new ArrayList<>();
  private String foreign;
  private int sent;
  private int sentAtMark;
  private int confirmedAtMark;
  private long markedNs;
  private volatile boolean sends;
  private Thread producer;

  abstract void startConsumer() throws Exception;

  abstract Producer connect() throws Exception;

  final String user() {
    return name + "-app";
  }

  /** The password, and the secret key. */
  final String secret() {
    return "the secret of " + name;
  }

  @Override
  public final void run(String[] words) throws Exception {
    switch (words[0]) {
      case "start" -> {
        name = words[1];
        hosts = List.of(words).subList(2, words.length);
        startConsumer();
      }
      case "send" -> send(Integer.parseInt(words[1]));
      case "mark" -> mark();
      case "report" -> report();
      default -> throw new IllegalArgumentException(words[0]);
    }
  }

  final synchronized void answered(int number, Answer answer) {
    unanswered.clear(number);
    if (answer == Answer.CONFIRMED) confirmed.set(number);
    if (answer == Answer.REFUSED) refused.set(number);
    notifyAll();
  }

  final void receive(byte[] body) {
    receive(new String(body, UTF_8));
  }

  final synchronized void receive(String text) {
    String[] words = text.split(" ");
    if (!words[0].equals(name) || Integer.parseInt(words[1]) >= sent) {
      foreign = text;
      return;
    }
    received.set(Integer.parseInt(words[1]));
    latenciesNs.add(System.nanoTime() - Long.parseLong(words[2]));
  }

  private void send(int rate) throws InterruptedException {
    sends = false;
    if (producer != null) producer.join();
    mark();
    if (rate == 0) return;
    sends = true;
    producer = new Thread(() -> {
      while (sends) {
        try {
          produce(rate);
        } catch (Exception e) {
          System.out.println("the producer connects again: " + e);
          LockSupport.parkNanos(RETRY_MS * 1_000_000L);
        }
      }
    });
    producer.start();
  }

  /** Up to a second's messages are unanswered. Only then, or at a full socket, does the producer slow down. */
  private void produce(int rate) throws Exception {
    Producer link = connect();
    try {
      long dueNs = System.nanoTime();
      while (sends) {
        LockSupport.parkNanos(dueNs - System.nanoTime());
        dueNs = Math.max(dueNs + SECOND_NS / rate, System.nanoTime() - SECOND_NS / 10);
        awaitFewerUnanswered(rate);
        int number = nextNumber();
        try {
          link.sender().send(number, name + " " + number + " " + System.nanoTime());
        } catch (Exception e) {
          answered(number, Answer.FAILED);
          throw e;
        }
      }
      awaitFewerUnanswered(1);
    } finally {
      link.connection().close();
    }
  }

  private synchronized void awaitFewerUnanswered(int count) throws InterruptedException {
    while (unanswered.cardinality() >= count) wait();
  }

  private synchronized int nextNumber() {
    unanswered.set(sent);
    return sent++;
  }

  private synchronized void mark() {
    sentAtMark = sent;
    confirmedAtMark = confirmed.cardinality();
    latenciesNs.clear();
    markedNs = System.nanoTime();
  }

  private synchronized void report() {
    if (foreign != null) throw new AssertionError(name + " has received what it has not sent: " + foreign);
    if (refused.intersects(received)) throw new AssertionError(name + " has received a refused message");
    BitSet missing = (BitSet) confirmed.clone();
    missing.andNot(received);
    latenciesNs.sort(null);
    System.out.println("report " + (System.nanoTime() - markedNs)
        + " " + (sent - sentAtMark)
        + " " + confirmed.get(sentAtMark, sent).cardinality()
        + " " + received.get(sentAtMark, sent).cardinality()
        + " " + (confirmed.cardinality() - confirmedAtMark)
        + " " + (latenciesNs.isEmpty() ? 0 : latenciesNs.get((latenciesNs.size() - 1) * 99 / 100))
        + " " + missing.cardinality());
  }
}
