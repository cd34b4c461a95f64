package troika.ends;

import java.util.List;
import java.util.stream.IntStream;

/** A queue, topic or stream, as its own kind of client uses it. */
interface Place {
  /** They are confirmed when it returns. */
  void send(List<String> texts) throws Exception;

  /** Those that have arrived since the last call. */
  List<String> take() throws Exception;

  static List<String> numbered(String prefix, int count) {
    return IntStream.range(0, count).mapToObj(number -> prefix + number).toList();
  }
}
