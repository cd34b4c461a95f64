package troika.openwire;

import java.util.Arrays;
import java.util.List;
import javax.jms.Connection;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.Topic;
import javax.jms.XAConnection;
import javax.jms.XASession;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.command.ActiveMQQueue;
import troika.BranchId;
import troika.Scenario;

/** The client's XAResource: every step, the error codes, and kills between prepare and commit. */
public final class Xa {
  private final Scenario s;
  private final String url;

  private Xa(Scenario s) {
    this.s = s;
    url = s.arg("url", s.openwireUrl());
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Xa xa = new Xa(s);
      xa.twoPhases();
      xa.rollback();
      xa.suspendAndJoin();
      xa.errors();
      xa.topics();
      xa.kill();
      xa.failover();
    });
  }

  private interface Step {
    void run() throws Exception;
  }

  /** A connection with one XA session. */
  private final class Resource implements AutoCloseable {
    final XAConnection connection;
    final XASession session;
    final XAResource xa;

    Resource(String address) throws JMSException {
      ActiveMQXAConnectionFactory factory = new ActiveMQXAConnectionFactory(address);
      connection = factory.createXAConnection(s.arg("user", null), s.arg("password", null));
      connection.start();
      session = connection.createXASession();
      xa = session.getXAResource();
    }

    void send(Destination to, String... texts) throws JMSException {
      Jms.send(session, session.createProducer(to), texts);
    }

    /** Does some work in a new branch. */
    Xid branch(String name, Step work) throws Exception {
      Xid xid = xid(name);
      xa.start(xid, XAResource.TMNOFLAGS);
      work.run();
      xa.end(xid, XAResource.TMSUCCESS);
      return xid;
    }

    /** Prepares a branch that moves one message. */
    Xid move(String name, MessageConsumer from, Destination to) throws Exception {
      Xid xid = branch(name, () -> send(to, Jms.take(from, 1).get(0)));
      s.equal(XAResource.XA_OK, xa.prepare(xid), "the vote");
      return xid;
    }

    List<BranchId> recover() throws XAException {
      Xid[] all = xa.recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN);
      return Arrays.stream(all).map(BranchId::of).sorted((a, b) -> a.name().compareTo(b.name())).toList();
    }

    @Override
    public void close() throws JMSException {
      connection.close();
    }
  }

  private BranchId xid(String name) {
    return new BranchId(4711, s.name(name));
  }

  private Connection plain() throws JMSException {
    Connection c = new ActiveMQConnectionFactory(url).createConnection(s.arg("user", null), s.arg("password", null));
    c.start();
    return c;
  }

  private Queue queue(String name, String... texts) throws JMSException {
    Queue queue = new ActiveMQQueue(s.name("xa." + name));
    Connection c = plain();
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Jms.send(session, session.createProducer(queue), texts);
    c.close();
    return queue;
  }

  /** Consumes a queue, which must have exactly these messages. */
  private void drain(Queue queue, String... texts) throws JMSException {
    Connection c = plain();
    MessageConsumer consumer = c.createSession(false, Session.AUTO_ACKNOWLEDGE).createConsumer(queue);
    s.equal(List.of(texts), Jms.take(consumer, texts.length), "the messages of " + queue);
    Jms.nothing(s, consumer, "more in " + queue);
    c.close();
  }

  private void fails(int code, String what, Step step) throws Exception {
    try {
      step.run();
    } catch (XAException e) {
      s.equal(code, e.errorCode, "the code of " + what);
      return;
    }
    throw new AssertionError(what + " did not fail");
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
    Queue second = queue("join.second");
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
      other.send(second, "joined");
      other.xa.end(outer, XAResource.TMSUCCESS);
      r.xa.prepare(outer);
      r.xa.commit(outer, false);
    }
    drain(out, "inner", "before", "resumed");
    drain(second, "joined");
    s.ok("suspend, resume and join");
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
    }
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
    String address = url.startsWith("failover:") ? url : "failover:(" + url + ")?maxReconnectDelay=200";
    try (Resource r = new Resource(address)) {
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
