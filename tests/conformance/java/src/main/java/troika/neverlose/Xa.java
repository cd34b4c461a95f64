package troika.neverlose;

import java.util.List;
import java.util.Map;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.XAConnection;
import javax.jms.XASession;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.command.ActiveMQQueue;
import troika.Scenario;
import troika.XaRole;

/** The XA load of the kill rounds. */
public final class Xa {
  /** Between prepare and commit, so that most kills find a prepared branch. */
  private static final long DOUBT_MS = 40;

  private final Scenario s;
  private final Queue first;
  private final Queue second;
  private final long waitMs;
  private final XaRole sender;
  private final XaRole mover;
  private final XaRole receiver;

  private interface Work {
    void run(XASession session) throws Exception;
  }

  /** Prepares a branch. Returns false if there is no more work. */
  private interface Step {
    boolean run() throws Exception;
  }

  private Xa(Scenario s) throws Exception {
    this.s = s;
    first = new ActiveMQQueue(s.name("neverlose.xa.in"));
    second = new ActiveMQQueue(s.name("neverlose.xa"));
    waitMs = Record.drains(s) ? Record.QUIET_MS : DOUBT_MS;
    Record branches = Record.open(s, "xa.branches");
    sender = new XaRole(s.name("sender") + s.arg("mode"), branches);
    mover = new XaRole(s.name("mover") + s.arg("mode"), branches);
    receiver = new XaRole(s.name("receiver") + s.arg("mode"), branches);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new Xa(s).run());
  }

  private void run() throws Exception {
    if (Record.drains(s)) {
      ActiveMQConnection c = Jms.connect(s);
      Record consumed = Record.open(s, "xa.consumed");
      do {
        move();
      } while (!Jms.isEmpty(c, first.getQueueName()));
      do {
        receive(consumed);
      } while (!Jms.isEmpty(c, second.getQueueName()));
      return;
    }
    Record.roles(s, Map.of("xa.published", this::send), Map.of("xa.consumed", this::receive, "xa.moved", r -> move()));
    // A role may have been stopped before it had connected again.
    for (XaRole role : List.of(sender, mover, receiver)) connected(role, session -> {});
  }

  private void connected(XaRole role, Work work) throws Exception {
    XAConnection c = XaRole.factory(s.openwireUrl()).createXAConnection();
    try {
      c.start();
      XASession session = c.createXASession();
      role.resolve(session);
      work.run(session);
    } finally {
      c.close();
    }
  }

  private void repeat(XaRole role, XASession session, Step step) throws Exception {
    while (!Record.stopped()) {
      if (!step.run() && Record.drains(s)) return;
      if (!Record.drains(s)) Thread.sleep(DOUBT_MS);
      role.resolve(session);
    }
  }

  private void send(Record record) throws Exception {
    connected(sender, session -> {
      MessageProducer producer = session.createProducer(first);
      repeat(sender, session, () -> {
        sender.send(session, producer, record);
        return true;
      });
    });
  }

  private void move() throws Exception {
    connected(mover, session -> {
      MessageConsumer from = session.createConsumer(first);
      MessageProducer to = session.createProducer(second);
      repeat(mover, session, () -> mover.move(session, from, to, waitMs));
    });
  }

  private void receive(Record record) throws Exception {
    connected(receiver, session -> {
      MessageConsumer from = session.createConsumer(second);
      record.write("s");
      repeat(receiver, session, () -> receiver.receive(session, from, record, waitMs));
    });
  }
}
