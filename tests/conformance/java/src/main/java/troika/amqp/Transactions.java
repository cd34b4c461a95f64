package troika.amqp;

import static troika.Timeouts.ANSWER_MS;

import com.rabbitmq.client.*;
import java.util.*;
import java.util.concurrent.*;
import troika.Scenario;

/** Transactions with publishes and acknowledgements, and requests with direct replies. */
public final class Transactions {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          transactions(s);
          requests(s);
        });
  }

  static void transactions(Scenario s) throws Exception {
    Connection c = Basics.factory(s).newConnection();
    Channel ch = c.createChannel();
    String from = s.name("java-tx-from");
    String to = s.name("java-tx-to");
    for (String queue : List.of(from, to)) ch.queueDeclare(queue, true, false, false, null);
    for (int i = 0; i < 10; i++) {
      ch.basicPublish("", from, MessageProperties.PERSISTENT_BASIC, ("" + i).getBytes());
    }
    s.await("ten messages", () -> ch.messageCount(from) == 10);
    Channel tx = c.createChannel();
    tx.txSelect();
    List<String> returned = new CopyOnWriteArrayList<>();
    tx.addReturnListener(r -> returned.add(r.getRoutingKey()));
    // The same messages again: the first move is rolled back.
    long[] tags = new long[10];
    for (int i = 0; i < 10; i++) tags[i] = tx.basicGet(from, false).getEnvelope().getDeliveryTag();
    for (boolean commits : new boolean[] {false, true}) {
      for (int i = 0; i < 10; i++) {
        tx.basicPublish("", to, MessageProperties.PERSISTENT_BASIC, ("" + i).getBytes());
        tx.basicAck(tags[i], false);
      }
      tx.basicPublish("", s.name("java-nowhere"), true, null, new byte[0]);
      s.equal(0L, ch.messageCount(to), "messages before the end of the transaction");
      if (commits) tx.txCommit();
      else tx.txRollback();
      s.equal(commits ? 1 : 0, returned.size(), "returned messages");
      s.equal(commits ? 10L : 0L, ch.messageCount(to), "messages after it");
    }
    tx.close();
    s.equal(0L, ch.messageCount(from), "acknowledged messages");
    for (String queue : List.of(from, to)) ch.queueDelete(queue);
    c.close();
    s.ok("ten messages moved in a transaction, after a rollback");
  }

  static void requests(Scenario s) throws Exception {
    Connection c = Basics.factory(s).newConnection();
    String queue = s.name("java-requests");
    Channel serving = c.createChannel();
    serving.queueDeclare(queue, false, true, false, null);
    StringRpcServer server =
        new StringRpcServer(serving, queue) {
          @Override
          public String handleStringCall(String request, AMQP.BasicProperties properties) {
            return request.toUpperCase();
          }
        };
    Thread loop = new Thread(() -> {
      try {
        server.mainloop();
      } catch (Exception e) {
        System.out.println(e);
      }
    });
    loop.start();
    // Its replies go to amq.rabbitmq.reply-to.
    RpcClientParams params = new RpcClientParams().channel(c.createChannel()).exchange("").routingKey(queue);
    RpcClient client = new RpcClient(params.timeout(ANSWER_MS));
    for (int i = 0; i < 100; i++) s.equal("CALL " + i, client.stringCall("call " + i), "reply");
    client.close();
    server.terminateMainloop();
    loop.join(5000);
    c.close();
    s.ok("100 requests with direct replies");
  }
}
