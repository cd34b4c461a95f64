package troika;

import static troika.JmsTimeouts.patient;

import java.util.ArrayList;
import java.util.List;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.TextMessage;
import javax.jms.XASession;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.RedeliveryPolicy;

/**
 * One role of an XA load, and its transaction manager. A sender fills a first queue, a mover acknowledges there and
 * sends to a second queue in one branch, and a receiver empties that. So a branch of the mover that takes effect in
 * part loses or doubles a message.
 *
 * <p>A vote is a promise, so a branch is recorded as committed as soon as it is prepared. Every fifth one is rolled
 * back instead. Each is decided only after a pause, and only if the broker lists it. {@link #resolve} must follow each
 * step, and each new connection.
 */
public final class XaRole {
  private static final int FORMAT = 7;
  private static final int PER_BRANCH = 4;

  private final String prefix;
  private final Lines branches;
  private long number;

  /** The last branch with a vote, until its decision is answered. */
  private BranchId prepared;
  private XASession preparedBy;
  private boolean commits;
  private boolean isDecisionSent;

  /** No other role or process may have the same name. */
  public XaRole(String name, Lines branches) {
    this.prefix = name + ":";
    this.branches = branches;
  }

  public static ActiveMQXAConnectionFactory factory(String url) {
    ActiveMQXAConnectionFactory factory = patient(new ActiveMQXAConnectionFactory(url));
    factory.setCloseTimeout(1000);
    // The client would hide the duplicates that the harness looks for, and reject a message after some rollbacks.
    factory.setCheckForDuplicates(false);
    factory.getRedeliveryPolicy().setMaximumRedeliveries(RedeliveryPolicy.NO_MAXIMUM_REDELIVERIES);
    factory.getRedeliveryPolicy().setInitialRedeliveryDelay(0);
    factory.getRedeliveryPolicy().setRedeliveryDelay(0);
    return factory;
  }

  /** Decides the prepared branch, and rolls back those whose vote has not arrived. */
  public void resolve(XASession session) throws Exception {
    XAResource xa = session.getXAResource();
    List<BranchId> listed = new ArrayList<>();
    for (Xid xid : xa.recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN)) {
      if (BranchId.of(xid).name().startsWith(prefix)) listed.add(BranchId.of(xid));
    }
    if (prepared != null && !isDecisionSent) {
      if (!listed.contains(prepared)) branches.write("l " + number);
      else if (session != preparedBy) branches.write("R " + number);
    }
    isDecisionSent = true;
    for (BranchId xid : listed) {
      if (commits && xid.equals(prepared)) xa.commit(xid, false);
      else xa.rollback(xid);
    }
    prepared = null;
  }

  private BranchId start(XASession session) throws XAException {
    BranchId xid = new BranchId(FORMAT, prefix + ++number);
    commits = false;
    session.getXAResource().start(xid, XAResource.TMNOFLAGS);
    return xid;
  }

  private void prepare(XASession session, BranchId xid) throws XAException {
    session.getXAResource().end(xid, XAResource.TMSUCCESS);
    if (session.getXAResource().prepare(xid) != XAResource.XA_OK) return;
    prepared = xid;
    preparedBy = session;
    commits = number % 5 != 0;
    isDecisionSent = false;
  }

  /** Prepares a branch with new messages. */
  public void send(XASession session, MessageProducer producer, Lines published) throws Exception {
    BranchId xid = start(session);
    long first = number * PER_BRANCH;
    try {
      for (long id = first; id < first + PER_BRANCH; id++) producer.send(session.createTextMessage("" + id));
      prepare(session, xid);
    } finally {
      String range = number + " " + first + " " + PER_BRANCH;
      published.write(commits ? "t " + range + "\nC " + number : "r " + range);
    }
  }

  /** Prepares a branch that moves messages. Returns false if none has come in this time. */
  public boolean move(XASession session, MessageConsumer from, MessageProducer to, long waitMs) throws Exception {
    BranchId xid = start(session);
    List<Message> messages = take(from, waitMs, line -> {});
    for (Message message : messages) to.send(session.createTextMessage(id(message)));
    prepare(session, xid);
    return !messages.isEmpty();
  }

  /** Prepares a branch that consumes messages. Returns false if none has come in this time. */
  public boolean receive(XASession session, MessageConsumer from, Lines consumed, long waitMs) throws Exception {
    BranchId xid = start(session);
    List<Message> messages = take(from, waitMs, consumed);
    prepare(session, xid);
    if (commits) {
      for (Message message : messages) consumed.write("a " + id(message));
    } else if (!messages.isEmpty()) {
      consumed.write("s");
    }
    return !messages.isEmpty();
  }

  /** Takes more than a sender's branch has, to catch up. */
  private static List<Message> take(MessageConsumer from, long waitMs, Lines consumed) throws Exception {
    List<Message> messages = new ArrayList<>();
    while (messages.size() < 4 * PER_BRANCH - 1) {
      Message message = from.receive(messages.isEmpty() ? waitMs : 5);
      if (message == null) break;
      consumed.write("d " + id(message) + (message.getJMSRedelivered() ? " 1" : " 0"));
      messages.add(message);
    }
    return messages;
  }

  private static String id(Message message) throws JMSException {
    return ((TextMessage) message).getText();
  }
}
