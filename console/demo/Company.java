import java.util.List;
import java.util.Random;
import javax.jms.Connection;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.Topic;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/**
 * The Java programs of the company in company.py: prices go to JMS subscriptions, deliveries to an
 * ordered RocketMQ topic. One group is slow, and one has left. Runs until it is interrupted:
 * <pre>java -cp 'target/examples/lib/*' console/demo/Company.java tcp://127.0.0.1:61616 127.0.0.1:9876</pre>
 */
public class Company {
    private static final Random CHANCE = new Random();

    public static void main(String[] args) throws Exception {
        prices(args[0]);
        deliveries(args[1]);
    }

    private static Session session(String broker, String client) throws Exception {
        Connection connection = new ActiveMQConnectionFactory(broker).createConnection();
        connection.setClientID(client);
        connection.start();
        return connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    }

    private static void prices(String broker) throws Exception {
        for (String client : List.of("warehouse", "website", "partners")) {
            Session session = session(broker, client);
            Topic topic = session.createTopic("prices.changed");
            MessageConsumer consumer = session.createDurableSubscriber(topic, "prices");
            if (client.equals("partners")) {
                // Its subscription keeps the messages until it comes back.
                consumer.close();
            } else {
                consumer.setMessageListener(message -> { });
            }
        }
        Session session = session(broker, "pricing");
        MessageProducer producer = session.createProducer(session.createTopic("prices.changed"));
        thread(300, () -> producer.send(session.createTextMessage(
            "<price sku=\"T-" + CHANCE.nextInt(400) + "\">" + CHANCE.nextInt(9000) / 100.0 + "</price>")));
    }

    private static void deliveries(String nameServer) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("warehouse");
        producer.setNamesrvAddr(nameServer);
        producer.setSendMsgTimeout(60_000);
        producer.start();
        // On a busy machine, the first request for a route can take longer than the client waits.
        for (int attempts = 5; ; attempts--) {
            try {
                producer.send(new Message("deliveries", "started".getBytes()));
                break;
            } catch (IllegalStateException timedOut) {
                if (attempts == 0) {
                    throw timedOut;
                }
            }
        }
        consumer(nameServer, "invoicing", 1);
        consumer(nameServer, "tracking", 400);
        DefaultMQPushConsumer left = consumer(nameServer, "forecast", 1);
        thread(50, () -> {
            int order = CHANCE.nextInt(100_000);
            Message message = new Message("deliveries", "shipped", "order-" + order,
                ("{\"order\":" + order + ",\"carrier\":\"DHL\"}").getBytes());
            producer.send(message, (queues, wanted, key) -> queues.get((int) key % queues.size()), order);
        });
        Thread.sleep(20_000);
        left.shutdown();
    }

    private static DefaultMQPushConsumer consumer(String nameServer, String group, long milliseconds)
            throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(nameServer);
        consumer.setInstanceName(group);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe("deliveries", "*");
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            sleep(milliseconds * messages.size());
            return ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
        return consumer;
    }

    private interface Work {
        void run() throws Exception;
    }

    /** Repeats the work for as long as the process lives. */
    private static void thread(long pause, Work work) {
        new Thread(() -> {
            while (true) {
                try {
                    work.run();
                } catch (Exception error) {
                    System.err.println(error);
                }
                sleep(pause);
            }
        }).start();
    }

    private static void sleep(long milliseconds) {
        try {
            Thread.sleep(milliseconds);
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
        }
    }
}
