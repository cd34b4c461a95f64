package troika.amqp;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static troika.Timeouts.ANSWER_MS;

import com.rabbitmq.client.*;
import java.util.*;
import java.util.concurrent.*;
import troika.Scenario;

/** The programs of the official tutorials, in their order, each with the same calls. */
public final class Tutorials {
  public static void main(String[] argv) {
    Scenario.run(
        argv,
        s -> {
          try (Connection c = Basics.factory(s).newConnection()) {
            workQueues(s, c);
            publishSubscribe(s, c);
            routing(s, c);
            topics(s, c);
            rpc(s, c);
            confirmEachMessage(s, c);
            confirmBatches(s, c);
            confirmLater(s, c);
          }
        });
  }

  /** Two workers with a prefetch of one: the quick one does not wait for the slow one. */
  static void workQueues(Scenario s, Connection c) throws Exception {
    Channel ch = c.createChannel();
    String tasks = s.name("task_queue");
    ch.queueDeclare(tasks, true, false, false, null);
    Channel slow = c.createChannel();
    slow.basicQos(1);
    BlockingQueue<Delivery> held = new LinkedBlockingQueue<>();
    slow.basicConsume(tasks, false, (tag, d) -> held.add(d), tag -> {});
    BlockingQueue<String> done = new LinkedBlockingQueue<>();
    Channel quick = c.createChannel();
    quick.basicQos(1);
    quick.basicConsume(
        tasks,
        false,
        (tag, d) -> {
          quick.basicAck(d.getEnvelope().getDeliveryTag(), false);
          done.add(new String(d.getBody()));
        },
        tag -> {});
    for (int i = 0; i < 10; i++) {
      ch.basicPublish("", tasks, MessageProperties.PERSISTENT_TEXT_PLAIN, ("task " + i).getBytes());
    }
    s.await("the quick worker does nine tasks", () -> done.size() == 9);
    String unfinished = new String(held.take().getBody());
    slow.close();
    s.await("it does the task of the worker that died", () -> done.contains(unfinished));
    quick.close();
    ch.queueDelete(tasks);
    ch.close();
    s.ok("work queues");
  }

  /** What a temporary queue with these bindings receives. */
  static BlockingQueue<String> subscribe(Channel ch, String exchange, String... keys) throws Exception {
    String queue = ch.queueDeclare().getQueue();
    for (String key : keys) ch.queueBind(queue, exchange, key);
    BlockingQueue<String> seen = new LinkedBlockingQueue<>();
    ch.basicConsume(queue, true, (tag, d) -> seen.add(d.getEnvelope().getRoutingKey()), tag -> {});
    return seen;
  }

  static void receives(Scenario s, BlockingQueue<String> seen, String... keys) throws Exception {
    for (String key : keys) s.equal(key, seen.poll(ANSWER_MS, MILLISECONDS), "routing key");
    s.equal(null, seen.poll(100, TimeUnit.MILLISECONDS), "no more messages");
  }

  static void publishSubscribe(Scenario s, Connection c) throws Exception {
    Channel ch = c.createChannel();
    String logs = s.name("logs");
    ch.exchangeDeclare(logs, "fanout");
    List<BlockingQueue<String>> subscribers = List.of(subscribe(ch, logs, ""), subscribe(ch, logs, ""));
    ch.basicPublish(logs, "any", null, "info: Hello World!".getBytes());
    for (BlockingQueue<String> seen : subscribers) receives(s, seen, "any");
    ch.exchangeDelete(logs);
    ch.close();
    s.ok("publish and subscribe");
  }

  static void routing(Scenario s, Connection c) throws Exception {
    Channel ch = c.createChannel();
    String logs = s.name("direct_logs");
    ch.exchangeDeclare(logs, "direct");
    BlockingQueue<String> errors = subscribe(ch, logs, "error");
    BlockingQueue<String> all = subscribe(ch, logs, "info", "warning", "error");
    for (String level : List.of("info", "error", "debug")) ch.basicPublish(logs, level, null, new byte[0]);
    receives(s, errors, "error");
    receives(s, all, "info", "error");
    ch.exchangeDelete(logs);
    ch.close();
    s.ok("routing");
  }

  static void topics(Scenario s, Connection c) throws Exception {
    Channel ch = c.createChannel();
    String logs = s.name("topic_logs");
    ch.exchangeDeclare(logs, "topic");
    BlockingQueue<String> orange = subscribe(ch, logs, "*.orange.*");
    BlockingQueue<String> rabbits = subscribe(ch, logs, "*.*.rabbit", "lazy.#");
    List<String> animals =
        List.of(
            "quick.orange.rabbit", "lazy.orange.elephant", "quick.orange.fox", "lazy.brown.fox",
            "lazy.pink.rabbit", "quick.brown.fox", "orange", "quick.orange.new.rabbit", "lazy.orange.new.rabbit");
    for (String animal : animals) ch.basicPublish(logs, animal, null, new byte[0]);
    receives(s, orange, "quick.orange.rabbit", "lazy.orange.elephant", "quick.orange.fox");
    receives(
        s, rabbits,
        "quick.orange.rabbit", "lazy.orange.elephant", "lazy.brown.fox", "lazy.pink.rabbit", "lazy.orange.new.rabbit");
    ch.exchangeDelete(logs);
    ch.close();
    s.ok("topics");
  }

  static void rpc(Scenario s, Connection c) throws Exception {
    Channel server = c.createChannel();
    String requests = s.name("rpc_queue");
    server.queueDeclare(requests, false, false, false, null);
    server.queuePurge(requests);
    server.basicQos(1);
    server.basicConsume(
        requests,
        false,
        (tag, d) -> {
          String id = d.getProperties().getCorrelationId();
          AMQP.BasicProperties reply = new AMQP.BasicProperties.Builder().correlationId(id).build();
          String answer = "" + fibonacci(Integer.parseInt(new String(d.getBody())));
          server.basicPublish("", d.getProperties().getReplyTo(), reply, answer.getBytes());
          server.basicAck(d.getEnvelope().getDeliveryTag(), false);
        },
        tag -> {});
    Channel client = c.createChannel();
    for (int n : new int[] {1, 10, 20}) {
      String id = UUID.randomUUID().toString();
      String replies = client.queueDeclare().getQueue();
      AMQP.BasicProperties props = new AMQP.BasicProperties.Builder().correlationId(id).replyTo(replies).build();
      client.basicPublish("", requests, props, ("" + n).getBytes());
      CompletableFuture<String> response = new CompletableFuture<>();
      String consumer =
          client.basicConsume(
              replies,
              true,
              (tag, d) -> {
                if (d.getProperties().getCorrelationId().equals(id)) response.complete(new String(d.getBody()));
              },
              tag -> {});
      s.equal("" + fibonacci(n), response.get(ANSWER_MS, MILLISECONDS), "fibonacci of " + n);
      client.basicCancel(consumer);
    }
    client.close();
    server.queueDelete(requests);
    server.close();
    s.ok("RPC");
  }

  static int fibonacci(int n) {
    return n < 2 ? n : fibonacci(n - 1) + fibonacci(n - 2);
  }

  /** A channel in confirm mode, and a queue of its own. */
  record Publisher(Channel channel, String queue) {
    Publisher(Connection c) throws Exception {
      this(c.createChannel(), UUID.randomUUID().toString());
      channel.queueDeclare(queue, false, false, true, null);
      channel.confirmSelect();
    }

    void publish(int number) throws Exception {
      channel.basicPublish("", queue, null, ("" + number).getBytes());
    }

    void expect(Scenario s, int messages) throws Exception {
      s.equal((long) messages, channel.messageCount(queue), "confirmed messages in the queue");
      channel.queueDelete(queue);
      channel.close();
    }
  }

  static void confirmEachMessage(Scenario s, Connection c) throws Exception {
    Publisher publisher = new Publisher(c);
    for (int i = 0; i < 200; i++) {
      publisher.publish(i);
      publisher.channel.waitForConfirmsOrDie(ANSWER_MS);
    }
    publisher.expect(s, 200);
    s.ok("confirms one by one");
  }

  static void confirmBatches(Scenario s, Connection c) throws Exception {
    Publisher publisher = new Publisher(c);
    for (int i = 1; i <= 5_000; i++) {
      publisher.publish(i);
      if (i % 100 == 0) publisher.channel.waitForConfirmsOrDie(ANSWER_MS);
    }
    publisher.expect(s, 5_000);
    s.ok("confirms in batches");
  }

  static void confirmLater(Scenario s, Connection c) throws Exception {
    Publisher publisher = new Publisher(c);
    Channel ch = publisher.channel;
    ConcurrentNavigableMap<Long, String> outstanding = new ConcurrentSkipListMap<>();
    Queue<String> refused = new ConcurrentLinkedQueue<>();
    ConfirmCallback clean =
        (tag, multiple) -> {
          if (multiple) outstanding.headMap(tag, true).clear();
          else outstanding.remove(tag);
        };
    ch.addConfirmListener(
        clean,
        (tag, multiple) -> {
          refused.add(outstanding.get(tag));
          clean.handle(tag, multiple);
        });
    for (int i = 0; i < 5_000; i++) {
      outstanding.put(ch.getNextPublishSeqNo(), "" + i);
      publisher.publish(i);
    }
    s.await("all messages are confirmed", outstanding::isEmpty, outstanding::size);
    s.check(refused.isEmpty(), "no message is refused");
    publisher.expect(s, 5_000);
    s.ok("confirms handled as they arrive");
  }
}
