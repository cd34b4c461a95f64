package troika.neverlose;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.TextMessage;
import javax.jms.XAConnection;
import javax.jms.XASession;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import troika.BranchId;
import troika.Scenario;

/**
 * XA load on both sides of a queue. Each role is its own transaction manager. It records a branch as committed as soon
 * as the broker has voted for it, because a prepared branch is a promise.
 */
public final class Xa {
  private static final int PER_TRANSACTION = 10;

  /** Between prepare and commit, so that most kills find a prepared branch. */
  private static final long DOUBT_MS = 20;

  private final Scenario s;
  private final int format;
  private long next;
  private Xid decided;

  private Xa(Scenario s, int format) {
    this.s = s;
    this.format = format;
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Xa sender = new Xa(s, 1);
      Xa receiver = new Xa(s, 2);
      Record.roles(
          s,
          Map.of("xa.published", r -> sender.connected(session -> sender.send(session, r))),
          Map.of("xa.consumed", r -> receiver.connected(session -> receiver.consume(session, r))));
    });
  }

  private interface Work {
    void run(XASession session) throws Exception;
  }

  /** Connects, ends the branches that an earlier connection has left, and works. */
  private void connected(Work work) throws Exception {
    XAConnection c = new ActiveMQXAConnectionFactory(s.openwireUrl()).createXAConnection();
    try {
      c.start();
      XASession session = c.createXASession();
      XAResource xa = session.getXAResource();
      for (Xid xid : xa.recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN)) {
        if (BranchId.of(xid).equals(decided)) xa.commit(xid, false);
        else if (xid.getFormatId() == format) xa.rollback(xid);
      }
      work.run(session);
    } finally {
      c.close();
    }
  }

  private Xid start(XAResource xa) throws Exception {
    Xid xid = new BranchId(format, s.arg("mode") + next++);
    xa.start(xid, XAResource.TMNOFLAGS);
    return xid;
  }

  private void send(XASession session, Record record) throws Exception {
    XAResource xa = session.getXAResource();
    MessageProducer producer = session.createProducer(session.createQueue(s.name("neverlose.xa")));
    while (!Record.stopped()) {
      long tx = next;
      long first = tx * PER_TRANSACTION + 1;
      String range = tx + " " + first + " " + PER_TRANSACTION;
      Xid xid = start(xa);
      try {
        for (long id = first; id < first + PER_TRANSACTION; id++) {
          producer.send(session.createTextMessage(Record.text(s, id)));
        }
        xa.end(xid, XAResource.TMSUCCESS);
        xa.prepare(xid);
        if (tx % 5 != 4) decided = xid;
      } finally {
        record.write(xid.equals(decided) ? "t " + range + "\nC " + tx : "r " + range);
      }
      Thread.sleep(DOUBT_MS);
      if (xid.equals(decided)) xa.commit(xid, false);
      else xa.rollback(xid);
    }
  }

  private void consume(XASession session, Record record) throws Exception {
    XAResource xa = session.getXAResource();
    MessageConsumer consumer = session.createConsumer(session.createQueue(s.name("neverlose.xa")));
    record.write("s");
    while (!Record.stopped()) {
      Xid xid = start(xa);
      List<String> held = new ArrayList<>();
      while (held.size() < 15) {
        Message m = consumer.receive(held.isEmpty() && Record.drains(s) ? Record.QUIET_MS : 10);
        if (m == null) break;
        record.write(Jms.delivery(m));
        held.add(((TextMessage) m).getText().trim());
      }
      xa.end(xid, XAResource.TMSUCCESS);
      if (xa.prepare(xid) == XAResource.XA_OK) {
        decided = xid;
        for (String id : held) record.write("a " + id);
        Thread.sleep(DOUBT_MS);
        xa.commit(xid, false);
      } else if (Record.drains(s)) {
        return;
      }
    }
  }
}
