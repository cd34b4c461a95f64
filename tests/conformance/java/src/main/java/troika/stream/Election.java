package troika.stream;

import com.rabbitmq.stream.Address;
import com.rabbitmq.stream.EnvironmentBuilder;
import java.time.Duration;
import java.util.List;
import troika.Scenario;

/**
 * Clients of a cluster behind a load balancer at {@code host}, while the leader is killed. One follows the advertised
 * addresses, and one stays with the load balancer.
 */
public final class Election {
  private Election() {}

  /** The client waits out this time for a request that a lost connection has left unanswered. */
  private static EnvironmentBuilder builder(Scenario s) {
    return StreamClient.builder(s).rpcTimeout(Duration.ofSeconds(15));
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Address balancer = new Address(s.host(), StreamClient.port(s));
      List<Recovery> all = List.of(new Recovery(s, builder(s).build(), "advertised"),
          new Recovery(s, builder(s).addressResolver(any -> balancer).build(), "balanced"));
      s.ok("both clients publish and consume");
      for (Recovery recovery : all) recovery.keepBusy();
      s.killServer();
      for (Recovery recovery : all) {
        recovery.check();
        s.ok("a client has recovered");
      }
    });
  }
}
