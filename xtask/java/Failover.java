import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * A publisher that reconnects as fast as it can. It is run from its source, with the jars of PerfTest.
 *
 * <p>Arguments: a quorum queue, and the addresses of all nodes. For each address on the standard input, it connects
 * to that node, and prints {@code confirmed} when a message is. Then it publishes until the connection is lost,
 * connects to any node, and prints {@code resumed} at the first confirm there.
 */
public final class Failover {
    /** Between two messages, and between two tries of the address list. */
    private static final long PAUSE_MS = 5;
    private static final byte[] BODY = new byte[1024];

    private Failover() {
    }

    public static void main(String[] args) throws IOException, InterruptedException, TimeoutException {
        String queue = args[0];
        List<Address> nodes = List.of(Address.parseAddresses(args[1]));
        ConnectionFactory factory = new ConnectionFactory();
        // The library's own recovery waits for seconds.
        factory.setAutomaticRecoveryEnabled(false);
        BufferedReader orders = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try (Connection connection = factory.newConnection(nodes)) {
            connection.createChannel().queueDeclare(queue, true, false, false, Map.of("x-queue-type", "quorum"));
        }
        System.out.println("declared");
        for (String leader = orders.readLine(); leader != null; leader = orders.readLine()) {
            Channel channel = factory.newConnection(Address.parseAddresses(leader)).createChannel();
            publishUntilConfirmed(channel, queue);
            System.out.println("confirmed");
            try {
                while (true) {
                    publish(channel, queue);
                    Thread.sleep(PAUSE_MS);
                }
            } catch (IOException | ShutdownSignalException lost) {
                resume(factory, nodes, queue);
            }
        }
    }

    private static void resume(ConnectionFactory factory, List<Address> nodes, String queue)
            throws InterruptedException {
        while (true) {
            try {
                Connection connection = factory.newConnection(nodes);
                publishUntilConfirmed(connection.createChannel(), queue);
                System.out.println("resumed");
                connection.abort();
                return;
            } catch (IOException | TimeoutException | ShutdownSignalException refused) {
                Thread.sleep(PAUSE_MS);
            }
        }
    }

    /** Does not wait for each message: one that went to the dead leader may be answered late. */
    private static void publishUntilConfirmed(Channel channel, String queue) throws IOException, InterruptedException {
        CountDownLatch confirmed = new CountDownLatch(1);
        channel.addConfirmListener((tag, multiple) -> confirmed.countDown(), (tag, multiple) -> { });
        channel.confirmSelect();
        do {
            publish(channel, queue);
        } while (!confirmed.await(PAUSE_MS, TimeUnit.MILLISECONDS));
    }

    private static void publish(Channel channel, String queue) throws IOException {
        channel.basicPublish("", queue, MessageProperties.PERSISTENT_BASIC, BODY);
    }
}
