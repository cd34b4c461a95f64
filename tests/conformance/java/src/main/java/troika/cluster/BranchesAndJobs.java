package troika.cluster;

import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Supplier;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.XAConnection;
import javax.jms.XASession;
import org.apache.activemq.ActiveMQConnection;
import troika.RepeatingJobs;
import troika.XaRole;

/**
 * The JMS client with XA transactions, and with jobs that repeat. Senders use {@code failover:}, which repeats their
 * work. It would repeat the sends of a mover's branch without its acknowledgements, so XA consumers dial one node.
 */
public final class BranchesAndJobs {
  private static final long WAIT_MS = 300;

  private final Load load;
  private final String way;
  private final List<String> hosts;

  private interface Work {
    void run(XaRole role, XASession session, Load.Record record) throws Exception;
  }

  private BranchesAndJobs(Load load, String way, List<String> hosts) {
    this.load = load;
    this.way = way;
    this.hosts = hosts;
  }

  public static void main(String[] argv) {
    Load.run(argv, (load, way, hosts) -> new BranchesAndJobs(load, way, hosts).start());
  }

  private void start() throws Exception {
    Jms jms = new Jms(load, hosts);
    String jobs = "jobs-" + way;
    load.awaited(jobs + ".published", jms.connected(jobs, this::schedule));
    load.endless(jobs + ".consumed", jms.connected(jobs, Jms::consume));
    Supplier<String> anyNode = () -> Jms.url(hosts.get(ThreadLocalRandom.current().nextInt(hosts.size())));
    String xa = "xa-" + way;
    load.awaited(xa + ".published", connected("sender", () -> Jms.failoverUrl(hosts), this::send));
    load.endless(xa + ".moved", connected("mover", anyNode, this::move));
    load.endless(xa + ".consumed", connected("receiver", anyNode, this::receive));
  }

  private void schedule(ActiveMQConnection c, String queue, Load.Record record) throws Exception {
    Session session = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    MessageProducer producer = session.createProducer(session.createQueue(queue));
    do {
      load.pause();
      record.next += RepeatingJobs.IDS;
      RepeatingJobs.schedule(session, producer, record.next, record);
    } while (!Load.drains());
  }

  private Load.Attempt connected(String name, Supplier<String> url, Work work) throws Exception {
    XaRole role = new XaRole(name + "-" + way, load.record("xa-" + way + ".branches"));
    return record -> {
      XAConnection c = XaRole.factory(url.get()).createXAConnection(Load.USER, Load.PASSWORD);
      try {
        c.start();
        XASession session = c.createXASession();
        role.resolve(session);
        work.run(role, session, record);
      } finally {
        c.close();
      }
    };
  }

  private void send(XaRole role, XASession session, Load.Record record) throws Exception {
    MessageProducer producer = session.createProducer(session.createQueue("xa.in-" + way));
    do {
      role.send(session, producer, record);
      load.pause();
      role.resolve(session);
    } while (!Load.drains());
  }

  private void move(XaRole role, XASession session, Load.Record record) throws Exception {
    MessageConsumer from = session.createConsumer(session.createQueue("xa.in-" + way));
    MessageProducer to = session.createProducer(session.createQueue("xa-" + way));
    while (true) {
      role.move(session, from, to, WAIT_MS);
      load.pause();
      role.resolve(session);
    }
  }

  private void receive(XaRole role, XASession session, Load.Record record) throws Exception {
    MessageConsumer from = session.createConsumer(session.createQueue("xa-" + way));
    while (true) {
      role.receive(session, from, record, WAIT_MS);
      load.pause();
      role.resolve(session);
    }
  }
}
