import org.apache.activemq.broker.BrokerService;

/**
 * ActiveMQ Classic from its jars as the source of a migration: with KahaDB, MBeans and the scheduler. It has no users.
 *
 * <p>Its argument is the address for OpenWire.
 */
public final class ManagedBroker {
    public static void main(String[] args) throws Exception {
        BrokerService broker = new BrokerService();
        broker.setDataDirectory("data");
        broker.setSchedulerSupport(true);
        broker.getManagementContext().setCreateConnector(false);
        broker.addConnector("tcp://" + args[0]);
        broker.start();
        broker.waitUntilStopped();
    }
}
