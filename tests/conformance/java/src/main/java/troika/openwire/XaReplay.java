package troika.openwire;

import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.transaction.xa.XAException;
import javax.transaction.xa.Xid;
import troika.Scenario;

/**
 * A failover between the end of a branch and its prepare. The client replays the send, but not the acknowledgement.
 * ActiveMQ fails this scenario: it commits that half.
 */
public final class XaReplay extends XaClients {
  private XaReplay(Scenario s) {
    super(s);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new XaReplay(s).run());
  }

  private void run() throws Exception {
    Queue in = queue("half.in", "m");
    Queue out = queue("half.out");
    try (Resource r = new Resource(failoverUrl())) {
      MessageConsumer consumer = r.session.createConsumer(in);
      Xid xid = r.branch("half", () -> r.send(out, Jms.take(consumer, 1).get(0)));
      s.killServer();
      fails(XAException.XA_RBROLLBACK, "a branch without its acknowledgement", () -> r.xa.prepare(xid));
      r.xa.commit(r.move("whole", consumer, out), false);
    }
    drain(in);
    drain(out, "m");
    s.ok("a branch that has lost its acknowledgement in a failover is rolled back");
  }
}
