package troika.ends;

import java.util.List;
import troika.Scenario;
import troika.rocketmq.BrokerProcess;

/**
 * Shovels with OpenWire and RocketMQ ends, and with local topics and streams as sources.
 *
 * <p>The <i>near</i> Troika runs the shovels. The <i>far</i> side is a second Troika, or the originals: see
 * {@link Servers}. With {@code silence=true}, the far side is also paused until the links give it up.
 */
public final class ForeignEnds {
  private ForeignEnds() {}

  public static void main(String[] argv) {
    Scenario.run(argv, ForeignEnds::run);
  }

  private static void run(Scenario s) throws Exception {
    Servers servers = new Servers(s);
    Shovels shovels = new Shovels(s, servers);
    try {
      servers.start();
      new OpenwireSteps(s, servers, shovels).run();
      new RocketmqSteps(s, servers, shovels).run();
      new Faults(s, servers, shovels).run();
      s.check(!(shovels.printed() + servers.near.output()).contains(Servers.PASSWORD), "the password is shown");
      s.ok("no answer and no line of the log has the password");
    } catch (Exception | AssertionError e) {
      for (BrokerProcess server : servers.all()) {
        List<String> lines = server.output().lines().toList();
        lines.stream().skip(Math.max(0, lines.size() - 8)).forEach(it -> System.out.println(server.name + ": " + it));
      }
      System.out.println("the last status: " + shovels.lastStatus());
      throw e;
    } finally {
      for (BrokerProcess server : servers.all()) {
        server.kill();
      }
    }
  }
}
