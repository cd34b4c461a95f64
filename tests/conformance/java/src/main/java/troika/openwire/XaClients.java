package troika.openwire;

import static troika.JmsTimeouts.patient;

import java.util.Arrays;
import java.util.List;
import javax.jms.Connection;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.jms.Session;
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

/** What the XA scenarios share. They are their own transaction manager. */
abstract class XaClients {
  final Scenario s;
  final String url;

  XaClients(Scenario s) {
    this.s = s;
    url = s.arg("url", s.openwireUrl());
  }

  interface Step {
    void run() throws Exception;
  }

  /** A connection with one XA session. */
  final class Resource implements AutoCloseable {
    final XAConnection connection;
    final XASession session;
    final XAResource xa;

    Resource(String address) throws JMSException {
      this(address, null);
    }

    Resource(String address, String clientId) throws JMSException {
      ActiveMQXAConnectionFactory factory = patient(new ActiveMQXAConnectionFactory(address));
      connection = factory.createXAConnection(s.arg("user", null), s.arg("password", null));
      if (clientId != null) connection.setClientID(s.name(clientId));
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

    Xid prepare(String name, Step work) throws Exception {
      Xid xid = branch(name, work);
      s.equal(XAResource.XA_OK, xa.prepare(xid), "the vote");
      return xid;
    }

    /** Prepares a branch that moves one message. */
    Xid move(String name, MessageConsumer from, Destination to) throws Exception {
      return prepare(name, () -> send(to, Jms.take(from, 1).get(0)));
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

  String failoverUrl() {
    return url.startsWith("failover:") ? url : "failover:(" + url + ")?maxReconnectDelay=200";
  }

  BranchId xid(String name) {
    return new BranchId(4711, s.name(name));
  }

  Connection plain() throws JMSException {
    Connection c =
        patient(new ActiveMQConnectionFactory(url)).createConnection(s.arg("user", null), s.arg("password", null));
    c.start();
    return c;
  }

  Queue queue(String name, String... texts) throws JMSException {
    Queue queue = new ActiveMQQueue(s.name("xa." + name));
    Connection c = plain();
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    Jms.send(session, session.createProducer(queue), texts);
    c.close();
    return queue;
  }

  /** Consumes a queue, which must have exactly these messages. */
  void drain(Queue queue, String... texts) throws JMSException {
    Connection c = plain();
    MessageConsumer consumer = c.createSession(false, Session.AUTO_ACKNOWLEDGE).createConsumer(queue);
    s.equal(List.of(texts), Jms.take(consumer, texts.length), "the messages of " + queue);
    Jms.nothing(s, consumer, "more in " + queue);
    c.close();
  }

  void fails(int code, String what, Step step) throws Exception {
    try {
      step.run();
    } catch (XAException e) {
      // The old client does not read the code from the text of an XAException.
      s.equal(Jms.isOldClient() && code != XAException.XAER_RMFAIL ? 0 : code, e.errorCode, "the code of " + what);
      return;
    }
    throw new AssertionError(what + " did not fail");
  }
}
