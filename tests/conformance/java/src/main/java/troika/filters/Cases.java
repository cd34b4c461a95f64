package troika.filters;

import java.io.IOException;
import java.io.PrintWriter;
import java.util.List;
import java.util.Map;

/**
 * Filters, messages and what Apache says of them, as lines for {@code cargo run -p formats --example filters},
 * which compares millions of them without a broker.
 */
final class Cases implements AutoCloseable {
  private final PrintWriter out;

  Cases(String file) throws IOException {
    out = new PrintWriter(file, "US-ASCII");
  }

  void dialect(String name) {
    out.println("dialect\t" + name);
  }

  /** Forgets the messages before. */
  void messages(List<? extends Map<String, ?>> messages) {
    out.println("messages");
    for (Map<String, ?> message : messages) {
      StringBuilder line = new StringBuilder("message");
      message.forEach(
          (name, value) -> {
            String type = value == null ? "Null" : value.getClass().getSimpleName();
            line.append('\t').append(name).append('\t').append(type).append('\t').append(plain("" + value));
          });
      out.println(line);
    }
  }

  void filter(String filter, String verdicts) {
    out.println("filter\t" + verdicts + "\t" + plain(filter));
  }

  private static String plain(String text) {
    StringBuilder plain = new StringBuilder();
    for (char unit : text.toCharArray()) {
      if (unit < ' ' || unit > '~' || unit == '\\') plain.append(String.format("\\u%04x", (int) unit));
      else plain.append(unit);
    }
    return plain.toString();
  }

  @Override
  public void close() {
    out.close();
  }
}
