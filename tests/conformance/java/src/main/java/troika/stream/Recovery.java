package troika.stream;

import static com.rabbitmq.stream.OffsetSpecification.first;

import com.rabbitmq.stream.Environment;
import java.util.List;
import troika.Scenario;

/** A named producer and a named consumer that recover by themselves from the loss of the server. */
final class Recovery {
  private final Scenario s;
  private final Environment environment;
  private final String stream;
  private final Writer writer;
  private final Reader reader;

  /** Returns when 500 messages are confirmed, and an offset is stored. */
  Recovery(Scenario s, Environment environment, String stream) throws Exception {
    this.s = s;
    this.environment = environment;
    this.stream = stream;
    environment.streamCreator().stream(stream).create();
    writer = new Writer(environment.producerBuilder().stream(stream).name("meter"));
    reader = new Reader(environment.consumerBuilder().stream(stream).offset(first()).name("billing")
        .manualTrackingStrategy().builder());
    writer.send(0, 500).confirmed();
    reader.consumer.store(reader.expect(0, 500));
    s.await("the offset is stored", () -> reader.storedOffset() == 499);
  }

  /** The fault should find some of these messages unconfirmed. */
  void keepBusy() throws InterruptedException {
    writer.send(500, 3000);
  }

  /** Checks that the stream has each message once, and that its sequence and its offset are kept. */
  void check() throws Exception {
    writer.send(3000, 3100).confirmed();
    // The consumer goes on at its last or its stored offset, so it may see messages again.
    for (long expected = 500; expected < 3100; ) {
      Reader.Arrival arrival = reader.next();
      s.check(arrival.offset() >= 499 && arrival.offset() <= expected, "the offset " + arrival.offset());
      s.equal("" + arrival.offset(), arrival.body(), "the message at its offset");
      expected = Math.max(expected, arrival.offset() + 1);
    }
    s.await("the client has recovered", () -> {
      try {
        environment.queryStreamStats(stream);
        return reader.storedOffset() >= 0;
      } catch (RuntimeException expected) {
        return false;
      }
    });
    s.equal(List.of(3099L, 499L, 3099L), List.of(writer.producer.getLastPublishingId(), reader.storedOffset(),
        environment.queryStreamStats(stream).committedOffset()), "the sequence, the stored and the last offset");
  }
}
