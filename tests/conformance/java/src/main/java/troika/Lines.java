package troika;

import java.io.IOException;

/** A file of records for the harness, whose {@code delivery_check.rs} describes them. */
public interface Lines {
  void write(String line) throws IOException;
}
