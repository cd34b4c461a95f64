package troika.matrix;

import troika.Scenario;

/** The messages of the matrix, and what of each must arrive whatever the two languages are. */
final class Texts {
  static final int COUNT = 5;
  static final String QUEUE = "matrix-örders-🙂";
  static final String TOPIC = "a.🙂";
  static final String ROCKETMQ_TOPIC = "MatrixTopic";
  static final String TAG = "Täg🙂";
  static final String COLOUR = "grün🙂";
  /** The name of a property, and its values, that UTF-8 and Java's modified UTF-8 write differently. */
  static final String MOOD = "mood🙂";
  private static final String[] MOODS = {"🙂", "a\0b", "👩\u200d🚀 \uFFFF", "\0.", "🙂".repeat(300)};

  private Texts() {}

  static String body(int n) {
    return "text " + n + " äöü € " + mood(n);
  }

  static String mood(int n) {
    return MOODS[n];
  }

  static String correlation(int n) {
    return "corr-🙂\0-" + n;
  }

  static boolean is(Scenario s, String key, String value) {
    return s.arg(key).equals(value);
  }

  static void ready() {
    System.out.println("READY");
    System.out.flush();
  }

  static void arrived(Scenario s, int n, String text, Object colour, Object number, Object mood) {
    s.equal(body(n), text, "body");
    s.equal(mood(n), String.valueOf(mood), "property mood");
    s.equal(COLOUR, String.valueOf(colour), "property colour");
    s.equal(String.valueOf(n), String.valueOf(number), "property number");
  }
}
