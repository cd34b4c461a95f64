package troika.stream;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.stream.Constants;
import com.rabbitmq.stream.Message;
import com.rabbitmq.stream.MessageBuilder;
import com.rabbitmq.stream.Producer;
import com.rabbitmq.stream.ProducerBuilder;
import java.time.Duration;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;

/** A producer whose confirms can be awaited. */
final class Writer implements AutoCloseable {
  final Producer producer;
  private final BlockingQueue<Short> answers = new LinkedBlockingQueue<>();
  private int unanswered;

  Writer(ProducerBuilder builder) {
    producer = builder.confirmTimeout(Duration.ZERO).enqueueTimeout(Duration.ZERO).build();
  }

  MessageBuilder message(Object body) {
    return producer.messageBuilder().addData(body.toString().getBytes(UTF_8));
  }

  /** While the client recovers, it refuses a message at once. Then this tries again. */
  Writer send(Message message) throws InterruptedException {
    AtomicBoolean isRefused = new AtomicBoolean();
    do {
      if (isRefused.getAndSet(false)) Thread.sleep(100);
      producer.send(message, status -> {
        if (status.getCode() == Constants.CODE_PRODUCER_NOT_AVAILABLE) isRefused.set(true);
        else answers.add(status.getCode());
      });
    } while (isRefused.get());
    unanswered++;
    return this;
  }

  /** Each number is the body and the publishing id of a message. */
  Writer send(int from, int to) throws InterruptedException {
    for (int number = from; number < to; number++) send(message(number).publishingId(number).build());
    return this;
  }

  /** Waits for the confirms of all messages. */
  Writer confirmed() throws InterruptedException {
    for (; unanswered > 0; unanswered--) {
      short code = Reader.next(answers);
      if (code != Constants.RESPONSE_CODE_OK) throw new AssertionError("a message has got the code " + code);
    }
    return this;
  }

  @Override
  public void close() {
    producer.close();
  }
}
