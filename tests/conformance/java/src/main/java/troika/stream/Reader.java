package troika.stream;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.stream.Consumer;
import com.rabbitmq.stream.ConsumerBuilder;
import com.rabbitmq.stream.Message;
import com.rabbitmq.stream.NoOffsetException;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import troika.Timeouts;

/** A consumer whose messages can be awaited. */
final class Reader implements AutoCloseable {
  record Arrival(String stream, long offset, Message message) {
    String body() {
      return new String(message.getBodyAsBinary(), UTF_8);
    }
  }

  final Consumer consumer;
  final BlockingQueue<Arrival> arrivals = new LinkedBlockingQueue<>();

  Reader(ConsumerBuilder builder) {
    consumer = builder.messageHandler((at, message) -> arrivals.add(new Arrival(at.stream(), at.offset(), message)))
        .build();
  }

  static <T> T next(BlockingQueue<T> arrivals) throws InterruptedException {
    T next = arrivals.poll(Timeouts.ANSWER_MS, TimeUnit.MILLISECONDS);
    if (next == null) throw new AssertionError("nothing has arrived");
    return next;
  }

  Arrival next() throws InterruptedException {
    return next(arrivals);
  }

  /** The next bodies must be these numbers. Returns the offset of the last one. */
  long expect(int from, int to) throws InterruptedException {
    Arrival arrival = null;
    for (int number = from; number < to; number++) {
      arrival = next();
      if (!arrival.body().equals("" + number)) throw new AssertionError(arrival.body() + " in place of " + number);
    }
    return arrival.offset();
  }

  /** Is -1 without an offset. */
  long storedOffset() {
    try {
      return consumer.storedOffset();
    } catch (NoOffsetException expected) {
      return -1;
    }
  }

  @Override
  public void close() {
    consumer.close();
  }
}
