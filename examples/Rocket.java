import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** RocketMQ's Java client: sends to the topic `TopicTest`, or prints what comes for some seconds. */
public class Rocket {
    private static final String USAGE =
        "usage: java -cp 'target/examples/lib/*' examples/Rocket.java send TEXT\n"
            + "       java -cp 'target/examples/lib/*' examples/Rocket.java receive";
    /** The client's 3 seconds include loading its classes, which takes longer on a busy machine. */
    private static final int TIMEOUT_MS = 30_000;

    public static void main(String[] args) {
        // The client's threads would keep the program running, also after a failure.
        try {
            run(args);
        } catch (Exception failure) {
            System.err.println("RocketMQ: " + failure);
            System.exit(1);
        }
        System.exit(0);
    }

    private static void run(String[] args) throws Exception {
        boolean sends = args.length == 2 && args[0].equals("send");
        boolean receives = args.length == 1 && args[0].equals("receive");
        if (!sends && !receives) {
            System.err.println(USAGE);
            System.exit(2);
        }
        if (sends) {
            DefaultMQProducer producer = new DefaultMQProducer("example");
            producer.setNamesrvAddr("127.0.0.1:9876");
            producer.setMqClientApiTimeout(TIMEOUT_MS);
            producer.setSendMsgTimeout(TIMEOUT_MS);
            producer.start();
            System.out.println("RocketMQ: "
                + producer.send(new Message("TopicTest", "TagA", args[1].getBytes())).getSendStatus() + " " + args[1]);
            producer.shutdown();
        } else {
            DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("example");
            consumer.setNamesrvAddr("127.0.0.1:9876");
            consumer.setMqClientApiTimeout(TIMEOUT_MS);
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            consumer.subscribe("TopicTest", "*");
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                for (MessageExt message : messages) {
                    System.out.println("RocketMQ: received " + new String(message.getBody()));
                }
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
            Thread.sleep(8000);
            consumer.shutdown();
        }
    }
}
