package troika.xa;

import java.sql.Connection;
import java.util.concurrent.Semaphore;
import javax.sql.XAConnection;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;
import troika.Scenario;

/**
 * The process that is killed. Each of its two transactions takes an order, inserts a row and sends an invoice, and
 * stops between the broker's prepare and its commit.
 */
public final class Checkout {
  /** The line with which it asks to be killed. */
  static final String IN_DOUBT = "both are in doubt";

  private final Scenario s;
  private final JmsTemplate jms;
  private final TransactionTemplate transactions;
  private final Semaphore stopped = new Semaphore(0);

  Checkout(Scenario s, ConfigurableApplicationContext context) {
    this.s = s;
    jms = context.getBean(JmsTemplate.class);
    transactions = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Checkout checkout = new Checkout(s, Shop.start(s));
      Connection sql = Shop.database().getXAConnection().getConnection();
      sql.createStatement().execute("create table orders (name varchar primary key)");
      // Narayana calls the resources in the order in which they were enlisted.
      checkout.stopIn("decided", checkout::stopAfterCommitOfRow);
      checkout.stopIn("undecided", checkout::stopBeforeDecision);
      System.out.println(IN_DOUBT);
      s.line();
    });
  }

  private interface Work {
    void run(String order) throws Exception;
  }

  /** Takes a message in a transaction of its own; null if there is none. */
  Object take(String queue) {
    return transactions.execute(status -> jms.receiveAndConvert(s.name(queue)));
  }

  /** Starts a transaction for a new order, and waits until it has stopped. */
  private void stopIn(String order, Work work) throws InterruptedException {
    transactions.executeWithoutResult(status -> jms.convertAndSend(s.name("orders." + order), order));
    new Thread(() -> {
      // An election can roll an attempt back.
      while (true) {
        try {
          transactions.executeWithoutResult(status -> {
            try {
              work.run(order);
            } catch (Exception e) {
              throw new IllegalStateException(e);
            }
          });
        } catch (RuntimeException e) {
          System.out.println(e);
        }
      }
    }).start();
    stopped.acquire();
  }

  private void stopAfterCommitOfRow(String order) throws Exception {
    insert(order, Stopping.Step.COMMIT);
    invoice(order);
  }

  private void stopBeforeDecision(String order) throws Exception {
    invoice(order);
    insert(order, Stopping.Step.PREPARE);
  }

  private void invoice(String order) {
    while (jms.receiveAndConvert(s.name("orders." + order)) == null) System.out.println("no order yet");
    jms.convertAndSend(s.name("invoices"), order);
  }

  /** Inserts a row. The transaction stops for ever when the database has completed this step. */
  private void insert(String order, Stopping.Step step) throws Exception {
    XAConnection connection = Shop.database().getXAConnection();
    Connection sql = connection.getConnection();
    Shop.narayana().getTransaction().enlistResource(new Stopping(connection.getXAResource(), step, stopped));
    sql.createStatement().execute("insert into orders values ('" + order + "')");
  }
}
