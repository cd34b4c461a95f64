package troika.rocketmq;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static troika.Timeouts.ANSWER_MS;

import java.nio.charset.StandardCharsets;
import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.exception.RequestTimeoutException;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.message.Message;
import troika.Scenario;

/** A producer sends a request and gets the reply that a consumer makes, synchronously and by callback. */
public final class RequestReply {
  public static void main(String[] argv) {
    Scenario.run(argv, RequestReply::body);
  }

  static void body(Scenario s) throws Exception {
    String topic = s.name("RequestTest");
    DefaultMQProducer replier = Rocket.producer(s, "PG_reply");
    replier.send(Rocket.message(topic, "T", "nobody waits"));
    BlockingQueue<SendResult> replies = new LinkedBlockingQueue<>();
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_request", "one");
    c.subscribe(topic, "*");
    c.registerMessageListener(
        (MessageListenerConcurrently)
            (messages, context) -> {
              for (Message m : messages) {
                if (!Rocket.text(m).startsWith("ask")) continue;
                try {
                  byte[] answer = ("re: " + Rocket.text(m)).getBytes(StandardCharsets.UTF_8);
                  replies.add(replier.send(MessageUtil.createReplyMessage(m, answer)));
                } catch (Exception e) {
                  e.printStackTrace(System.out);
                  return ConsumeConcurrentlyStatus.RECONSUME_LATER;
                }
              }
              return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
    c.start();

    DefaultMQProducer p = Rocket.producer(s, "PG_request");
    CompletableFuture<String> called = new CompletableFuture<>();
    p.request(
        Rocket.message(topic, "T", "ask one"),
        new RequestCallback() {
          public void onSuccess(Message m) {
            // The clients that do not wait call also when the request is sent, without a message.
            if (m != null) called.complete(Rocket.text(m));
          }

          public void onException(Throwable e) {
            called.completeExceptionally(e);
          }
        },
        ANSWER_MS);
    s.equal("re: ask one", called.get(), "reply by callback");
    SendResult sent = replies.poll(ANSWER_MS, MILLISECONDS);
    s.equal(SendStatus.SEND_OK, sent.getSendStatus(), "what the replier is told");
    s.ok("reply by callback");

    if (waitsForReplies()) {
      Message reply = p.request(Rocket.message(topic, "T", "ask two"), ANSWER_MS);
      s.equal("re: ask two", Rocket.text(reply), "reply");
      s.ok("request and reply");
    }

    try {
      p.request(Rocket.message(topic, "T", "silence"), 3_000);
      s.check(false, "a request without a reply ended");
    } catch (RequestTimeoutException expected) {
      s.ok("a request that nobody answers times out");
    }
    c.shutdown();
    p.shutdown();
    replier.shutdown();
  }

  /**
   * Clients 5.3.1 to 5.3.3 end a synchronous request as timed out as soon as it is sent, with every broker: their
   * fault is this method, and went with it.
   */
  static boolean waitsForReplies() {
    for (var method : RequestResponseFuture.class.getMethods()) {
      if (method.getName().equals("acquireCountDownLatch")) return false;
    }
    return true;
  }
}
