import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeoutException;

/**
 * A publisher that reconnects as fast as it can. It is run from its source, with the jars of PerfTest.
 *
 * <p>Arguments: a quorum queue, and the addresses of all nodes. Each round has three lines on the standard input. The
 * first is the address of the node at which it begins to publish. It answers the other two after its next confirm,
 * with the longest time between two confirms in microseconds and the connections that it has lost, both since its
 * last answer.
 */
public final class Failover {
    /** Between two messages, and between two tries of the address list. */
    private static final long PAUSE_MS = 5;
    private static final byte[] BODY = new byte[1024];

    private final ConnectionFactory factory = new ConnectionFactory();
    private final String queue;
    private final List<Address> nodes;
    /** Null while there is no connection. */
    private Channel channel;
    private int lost;
    private volatile long confirmedNs = System.nanoTime();
    private long longestNs;

    private Failover(String queue, List<Address> nodes) {
        this.queue = queue;
        this.nodes = nodes;
        // The library's own recovery waits for seconds.
        factory.setAutomaticRecoveryEnabled(false);
    }

    public static void main(String[] args) throws IOException, InterruptedException, TimeoutException {
        Failover client = new Failover(args[0], List.of(Address.parseAddresses(args[1])));
        BufferedReader orders = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        client.connect(client.nodes);
        client.channel.queueDeclare(client.queue, true, false, false, Map.of("x-queue-type", "quorum"));
        client.disconnect();
        System.out.println("declared");
        for (String node = orders.readLine(); node != null; node = orders.readLine()) {
            client.connect(List.of(Address.parseAddresses(node)));
            client.answerNext(orders);
            client.answerNext(orders);
            client.disconnect();
        }
    }

    private void answerNext(BufferedReader orders) throws IOException, InterruptedException {
        while (!orders.ready()) {
            publish();
        }
        orders.readLine();
        long askedNs = System.nanoTime();
        while (confirmedNs - askedNs < 0) {
            publish();
        }
        synchronized (this) {
            System.out.println("waited " + longestNs / 1000 + " " + lost);
            longestNs = 0;
            lost = 0;
        }
    }

    /** Does not wait for the confirm: a message that went to the dead leader may be answered late. */
    private void publish() throws InterruptedException {
        try {
            if (channel == null) {
                connect(nodes);
            }
            channel.basicPublish("", queue, MessageProperties.PERSISTENT_BASIC, BODY);
        } catch (IOException | TimeoutException | ShutdownSignalException failure) {
            if (channel != null) {
                lost++;
                disconnect();
            }
        }
        Thread.sleep(PAUSE_MS);
    }

    private void connect(List<Address> addresses) throws IOException, TimeoutException {
        channel = factory.newConnection(addresses).createChannel();
        channel.addConfirmListener((tag, multiple) -> confirmed(), (tag, multiple) -> { });
        channel.confirmSelect();
    }

    private void disconnect() {
        channel.getConnection().abort();
        channel = null;
    }

    private synchronized void confirmed() {
        long now = System.nanoTime();
        longestNs = Math.max(longestNs, now - confirmedNs);
        confirmedNs = now;
    }
}
