package troika.openwire;

import java.util.List;
import javax.jms.Connection;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.Topic;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import troika.Scenario;

/** The client's XAResource: every step, the error codes, and kills between prepare and commit. */
public final class Xa extends XaClients {
  private Xa(Scenario s) {
    super(s);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Xa xa = new Xa(s);
      xa.twoPhases();
      xa.rollback();
      xa.suspendAndJoin();
      xa.closedConsumer();
      xa.errors();
      xa.topics();
      xa.kill();
      xa.failover();
    });
  }

  private void twoPhases() throws Exception {
    Queue in = queue("two.in", "m");
    Queue out = queue("two.out");
    try (Resource r = new Resource(url); Resource other = new Resource(url)) {
      s.check(r.xa.isSameRM(other.xa), "both connections have the same resource manager");
      Xid xid = r.move("two", r.session.createConsumer(in), out);
      drain(out);
      s.equal(List.of(xid), other.recover(), "the prepared branches");
      other.xa.commit(xid, false);
      s.equal(List.of(), r.recover(), "the prepared branches");
      r.xa.commit(r.branch("one", () -> r.send(out, "in one phase")), true);
    }
    drain(in);
    drain(out, "m", "in one phase");
    s.ok("commit in two phases, by another connection, and in one phase");
  }

  private void rollback() throws Exception {
    Queue in = queue("back.in", "m");
    Queue out = queue("back.out");
    try (Resource r = new Resource(url)) {
      MessageConsumer consumer = r.session.createConsumer(in);
      r.xa.rollback(r.branch("unprepared", () -> r.send(out, "never")));
      r.xa.rollback(r.move("prepared", consumer, out));
      r.xa.commit(r.move("again", consumer, out), false);
      Xid forgotten = r.branch("forgotten", () -> r.send(out, "never"));
      r.xa.prepare(forgotten);
      r.xa.forget(forgotten);
      s.equal(List.of(), r.recover(), "the prepared branches");
    }
    drain(in);
    drain(out, "m");
    s.ok("rollback before and after prepare, and forget");
  }

  private void suspendAndJoin() throws Exception {
    Queue out = queue("join");
    try (Resource r = new Resource(url); Resource other = new Resource(url)) {
      Xid outer = xid("outer");
      r.xa.start(outer, XAResource.TMNOFLAGS);
      r.send(out, "before");
      r.xa.end(outer, XAResource.TMSUSPEND);
      r.xa.commit(r.branch("inner", () -> r.send(out, "inner")), true);
      r.xa.start(outer, XAResource.TMRESUME);
      r.send(out, "resumed");
      r.xa.end(outer, XAResource.TMSUCCESS);
      other.xa.start(outer, XAResource.TMJOIN);
      other.send(out, "joined");
      other.xa.end(outer, XAResource.TMSUCCESS);
      other.close();
      r.xa.start(outer, XAResource.TMJOIN);
      r.send(out, "last");
      r.xa.end(outer, XAResource.TMSUCCESS);
      r.xa.prepare(outer);
      r.xa.commit(outer, false);
    }
    drain(out, "inner", "before", "resumed", "joined", "last");
    s.ok("suspend, resume and join keep the order, and the sends of a closed connection");
  }

  private void closedConsumer() throws Exception {
    Queue in = queue("closed", "m");
    try (Resource r = new Resource(url)) {
      for (int attempt = 1; attempt <= 2; attempt++) {
        MessageConsumer consumer = r.session.createConsumer(in);
        int count = attempt;
        Xid xid = r.branch("closed." + attempt, () -> {
          Message message = consumer.receive(Jms.COMES_MS);
          s.equal(count, message.getIntProperty("JMSXDeliveryCount"), "the number of the delivery");
        });
        consumer.close();
        s.equal(XAResource.XA_OK, r.xa.prepare(xid), "the vote");
        if (attempt == 1) r.xa.rollback(xid);
        else r.xa.commit(xid, false);
      }
    }
    drain(in);
    s.ok("a consumer is closed between end and prepare");
  }

  private void errors() throws Exception {
    Queue out = queue("errors");
    try (Resource r = new Resource(url)) {
      Xid unknown = xid("unknown");
      fails(XAException.XAER_NOTA, "a commit of an unknown branch", () -> r.xa.commit(unknown, false));
      fails(XAException.XAER_NOTA, "its commit in one phase", () -> r.xa.commit(unknown, true));
      fails(XAException.XAER_NOTA, "its rollback", () -> r.xa.rollback(unknown));
      fails(XAException.XAER_NOTA, "forgetting it", () -> r.xa.forget(unknown));
      fails(XAException.XAER_RMFAIL, "preparing it", () -> r.xa.prepare(unknown));
      Xid empty = r.branch("empty", () -> { });
      s.equal(XAResource.XA_RDONLY, r.xa.prepare(empty), "the vote of an empty branch");
      fails(XAException.XAER_NOTA, "its commit", () -> r.xa.commit(empty, false));
      Xid early = r.branch("early", () -> r.send(out, "never"));
      fails(XAException.XAER_PROTO, "a commit before prepare", () -> r.xa.commit(early, false));
      r.xa.rollback(early);
      Xid twice = r.prepare("twice", () -> r.send(out, "once"));
      s.equal(XAResource.XA_OK, r.xa.prepare(twice), "the second vote");
      r.xa.commit(twice, true);
      fails(XAException.XAER_NOTA, "a second commit", () -> r.xa.commit(twice, false));
      fails(XAException.XAER_NOTA, "a rollback after it", () -> r.xa.rollback(twice));
      Xid orphan;
      try (Resource closed = new Resource(url)) {
        orphan = closed.branch("orphan", () -> closed.send(out, "never"));
      }
      fails(XAException.XAER_NOTA, "the commit of a closed connection's branch", () -> r.xa.commit(orphan, true));
    }
    drain(out, "once");
    s.ok("error codes, and XA_RDONLY");
  }

  private void topics() throws Exception {
    Connection c = plain();
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Topic topic = session.createTopic(s.name("xa.news"));
    MessageConsumer subscriber = session.createConsumer(topic);
    try (Resource r = new Resource(url)) {
      Xid xid = r.branch("topic", () -> r.send(topic, "first", "second"));
      r.xa.prepare(xid);
      Jms.nothing(s, subscriber, "a prepared message");
      r.xa.commit(xid, false);
    }
    s.equal(List.of("first", "second"), Jms.take(subscriber, 2), "the committed messages");
    c.close();
    s.ok("a subscriber gets a message at its commit");
  }

  private void kill() throws Exception {
    Queue kept = queue("kill.kept", "committed");
    Queue returned = queue("kill.returned", "rolled back");
    Queue out = queue("kill.out");
    for (Queue in : List.of(kept, returned)) {
      try (Resource r = new Resource(url)) {
        r.move(in == kept ? "kept" : "returned", r.session.createConsumer(in), out);
      }
    }
    s.killServer();
    for (Queue hidden : List.of(kept, returned, out)) drain(hidden);
    try (Resource r = new Resource(url)) {
      s.equal(List.of(xid("kept"), xid("returned")), r.recover(), "the prepared branches");
      r.xa.commit(xid("kept"), false);
      r.xa.rollback(xid("returned"));
    }
    drain(kept);
    drain(returned, "rolled back");
    drain(out, "committed");
    s.ok("prepared sends and acknowledgements survive a kill, and stay hidden");
  }

  /** The client repeats the whole branch over its new connection. */
  private void failover() throws Exception {
    Queue out = queue("failover");
    try (Resource r = new Resource(failoverUrl())) {
      Xid xid = r.branch("failover", () -> r.send(out, "once"));
      r.xa.prepare(xid);
      s.killServer();
      r.xa.commit(xid, false);
      s.equal(List.of(), r.recover(), "the prepared branches");
    }
    drain(out, "once");
    s.ok("a failover client commits after a kill");
  }
}
