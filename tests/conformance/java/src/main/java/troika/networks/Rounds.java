package troika.networks;

import java.util.List;
import java.util.Locale;
import java.util.Random;
import javax.jms.Destination;
import org.apache.activemq.command.ActiveMQQueue;
import troika.Scenario;
import troika.networks.Member.Client;

/** Faults of a duplex bridge while it forwards a backlog in each direction. Each fault hits each side in turn. */
final class Rounds {
  private enum Fault { KILLED, DEAF, BLOCKED, PAUSED, STOPPED }

  /** So many rounds have each fault once on each side. */
  static final int CYCLE = 2 * Fault.values().length;
  /** More than the prefetch. */
  private static final int BACKLOG = 1_200;
  /** Fewer than a message has on the wire. */
  private static final int MESSAGE_BYTES = 100;

  private final Scenario s;
  private final Traffic traffic;
  private final List<Member> pair;
  private final Relay relay;
  private final Random random = new Random(1);

  /** The first of the pair dials through the relay. */
  Rounds(Scenario s, Traffic traffic, List<Member> pair, Relay relay) {
    this.s = s;
    this.traffic = traffic;
    this.pair = pair;
    this.relay = relay;
  }

  void play(int count) throws Exception {
    for (int round = 0; round < count; round++) {
      Fault fault = Fault.values()[round % CYCLE / 2];
      Member victim = pair.get(round % 2);
      Member other = pair.get(1 - round % 2);
      // The first time, a fault lasts until the other broker notices it.
      boolean isLong = round < CYCLE;
      traffic.awaitBridge(victim, other);
      traffic.awaitBridge(other, victim);
      int repeats = 0;
      if (fault == Fault.BLOCKED) {
        traffic.block(other, victim, it -> awaitStatus(other, isLong, "blocked"));
      } else {
        repeats = underLoad(fault, victim, other, isLong);
      }
      s.ok("round " + (round + 1) + ": no message is lost when " + victim.process.name + " is "
          + fault.name().toLowerCase(Locale.ROOT) + "; " + repeats + " were repeated");
    }
  }

  private void awaitStatus(Member at, boolean isLong, String state) throws Exception {
    s.await("the status is " + state, () -> !isLong || !at.isTroika || at.ask("bridge", "list").contains(state));
  }

  private int underLoad(Fault fault, Member victim, Member other, boolean isLong) throws Exception {
    Destination inward = new ActiveMQQueue(traffic.name());
    Destination outward = new ActiveMQQueue(traffic.name());
    Traffic.fill(other, inward, BACKLOG);
    Traffic.fill(victim, outward, BACKLOG);
    long begins = relay.bytes.get() + MESSAGE_BYTES * (50L + random.nextInt(BACKLOG));
    // They acknowledge nothing, so that only the bridge can cause a repeat.
    Client atVictim = victim.client();
    Client atOther = other.client();
    atVictim.session.createConsumer(inward);
    atOther.session.createConsumer(outward);
    s.await("the bridge has begun", () -> relay.bytes.get() > begins);
    inflict(fault, victim, other, isLong);
    atVictim.abandon();
    atOther.abandon();
    return traffic.drain(other, victim, inward, BACKLOG) + traffic.drain(victim, other, outward, BACKLOG);
  }

  private void inflict(Fault fault, Member victim, Member other, boolean isLong) throws Exception {
    long ended = relay.ended.get();
    switch (fault) {
      case KILLED -> {
        victim.process.kill();
        victim.start();
      }
      case STOPPED -> {
        victim.process.stop();
        victim.start();
      }
      case DEAF -> {
        relay.deafen(pair.indexOf(victim));
        Thread.sleep(500);
        relay.cut();
      }
      case PAUSED -> {
        victim.process.signal("STOP");
        Thread.sleep(500);
        s.await(other.process.name + " leaves its silent peer", () -> !isLong || relay.ended.get() > ended);
        victim.process.signal("CONT");
      }
      default -> throw new IllegalArgumentException(fault.name());
    }
  }
}
