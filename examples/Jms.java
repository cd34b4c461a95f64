import javax.jms.Connection;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;

/** ActiveMQ's Java client: sends to the queue `orders`, or prints what is in it. */
public class Jms {
    private static final String USAGE =
        "usage: java -cp 'target/examples/lib/*' examples/Jms.java send TEXT\n"
            + "       java -cp 'target/examples/lib/*' examples/Jms.java receive";

    public static void main(String[] args) throws Exception {
        boolean sends = args.length == 2 && args[0].equals("send");
        boolean receives = args.length == 1 && args[0].equals("receive");
        if (!sends && !receives) {
            System.err.println(USAGE);
            System.exit(2);
        }
        Connection connection = new ActiveMQConnectionFactory("tcp://127.0.0.1:61616").createConnection();
        // An open connection would keep the program running after an error.
        try {
            connection.start();
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            Queue orders = session.createQueue("orders");
            if (sends) {
                session.createProducer(orders).send(session.createTextMessage(args[1]));
                System.out.println("JMS: sent " + args[1]);
            } else {
                MessageConsumer consumer = session.createConsumer(orders);
                for (Message message; (message = consumer.receive(2000)) != null; ) {
                    // What a foreign client did not call text arrives as bytes.
                    String text = message instanceof TextMessage
                        ? ((TextMessage) message).getText()
                        : new String(message.getBody(byte[].class));
                    System.out.println("JMS: received " + text);
                }
            }
        } finally {
            connection.close();
        }
    }
}
