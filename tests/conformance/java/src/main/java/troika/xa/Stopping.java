package troika.xa;

import java.util.concurrent.Semaphore;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/**
 * A resource that stops its transaction for ever after one step, and then releases {@code stopped}. It cannot be a
 * dynamic proxy: that is serializable, so Narayana would try to write it to its log.
 */
record Stopping(XAResource resource, Step step, Semaphore stopped) implements XAResource {
  enum Step { PREPARE, COMMIT }

  private void completed(Step done) {
    if (done == step) {
      stopped.release();
      new Semaphore(0).acquireUninterruptibly();
    }
  }

  @Override
  public int prepare(Xid xid) throws XAException {
    int vote = resource.prepare(xid);
    completed(Step.PREPARE);
    return vote;
  }

  @Override
  public void commit(Xid xid, boolean onePhase) throws XAException {
    resource.commit(xid, onePhase);
    completed(Step.COMMIT);
  }

  @Override
  public void start(Xid xid, int flags) throws XAException {
    resource.start(xid, flags);
  }

  @Override
  public void end(Xid xid, int flags) throws XAException {
    resource.end(xid, flags);
  }

  @Override
  public void rollback(Xid xid) throws XAException {
    resource.rollback(xid);
  }

  @Override
  public void forget(Xid xid) throws XAException {
    resource.forget(xid);
  }

  @Override
  public Xid[] recover(int flags) throws XAException {
    return resource.recover(flags);
  }

  @Override
  public boolean isSameRM(XAResource other) throws XAException {
    return resource.isSameRM(other);
  }

  @Override
  public int getTransactionTimeout() throws XAException {
    return resource.getTransactionTimeout();
  }

  @Override
  public boolean setTransactionTimeout(int seconds) throws XAException {
    return resource.setTransactionTimeout(seconds);
  }
}
