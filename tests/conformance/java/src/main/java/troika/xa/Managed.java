package troika.xa;

import com.arjuna.ats.arjuna.recovery.RecoveryManager;
import com.arjuna.ats.internal.jta.recovery.arjunacore.XARecoveryModule;
import com.arjuna.ats.jta.recovery.XAResourceRecoveryHelper;
import jakarta.jms.XAConnection;
import java.io.BufferedReader;
import java.lang.management.ManagementFactory;
import java.sql.ResultSet;
import java.util.ArrayList;
import java.util.List;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import org.springframework.context.ConfigurableApplicationContext;
import troika.Scenario;

/** Kills {@link Checkout} and the broker between prepare and commit. The application then starts again and recovers. */
public final class Managed {

  private Managed() {}

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      killInDoubt(s, argv);
      s.ok("the application is killed with two transactions in doubt");
      s.killServer();
      ConfigurableApplicationContext context = Shop.start(s);
      Checkout checkout = new Checkout(s, context);
      XAConnection connection = context.getBean(Shop.class).broker.get().createXAConnection();
      XAResource broker = connection.createXASession().getXAResource();
      XAResource database = Shop.database().getXAConnection().getXAResource();
      s.check(prepared(broker) >= 2, "the broker has both branches");
      s.equal(1, prepared(database), "the branches of the database");
      for (String queue : List.of("orders.decided", "orders.undecided", "invoices")) {
        s.equal(null, checkout.take(queue), "a message in " + queue);
      }
      s.ok("the broker has both branches, and hides their messages");

      RecoveryManager recovery = recovery(broker, database);
      s.await("the end of all branches", () -> {
        recovery.scan();
        return prepared(broker) + prepared(database) == 0;
      });
      s.equal(List.of("decided"), rows(), "the rows");
      expect(s, checkout, "invoices", "decided");
      expect(s, checkout, "orders.undecided", "undecided");
      s.equal(null, checkout.take("orders.decided"), "the order of the committed row");
      s.ok("row and messages are both committed, or both rolled back");
    });
  }

  private static void killInDoubt(Scenario s, String[] argv) throws Exception {
    List<String> command = new ArrayList<>(List.of(System.getProperty("java.home") + "/bin/java"));
    command.addAll(ManagementFactory.getRuntimeMXBean().getInputArguments());
    command.addAll(List.of("-cp", System.getProperty("java.class.path"), Checkout.class.getName()));
    command.addAll(List.of(argv));
    Process application = new ProcessBuilder(command).redirectErrorStream(true).start();
    try (BufferedReader output = application.inputReader()) {
      for (String line = output.readLine(); !Checkout.IN_DOUBT.equals(line); line = output.readLine()) {
        s.check(line != null, "the application has ended by itself");
        System.out.println("application: " + line);
      }
    } finally {
      application.destroyForcibly().waitFor();
    }
  }

  private static int prepared(XAResource resource) throws XAException {
    return resource.recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN).length;
  }

  private static RecoveryManager recovery(XAResource... resources) {
    RecoveryManager recovery = RecoveryManager.manager(RecoveryManager.DIRECT_MANAGEMENT);
    XARecoveryModule.getRegisteredXARecoveryModule().addXAResourceRecoveryHelper(new XAResourceRecoveryHelper() {
      @Override
      public boolean initialise(String properties) {
        return true;
      }

      @Override
      public XAResource[] getXAResources() {
        return resources;
      }
    });
    return recovery;
  }

  private static List<String> rows() throws Exception {
    List<String> names = new ArrayList<>();
    ResultSet rows = Shop.database().getXAConnection().getConnection().createStatement().executeQuery("table orders");
    while (rows.next()) names.add(rows.getString(1));
    return names;
  }

  /** The queue must have exactly this message. */
  private static void expect(Scenario s, Checkout checkout, String queue, String text) throws Exception {
    s.await("a message in " + queue, () -> {
      Object message = checkout.take(queue);
      if (message != null) s.equal(text, message, "the message in " + queue);
      return message != null;
    });
    s.equal(null, checkout.take(queue), "another message in " + queue);
  }
}
