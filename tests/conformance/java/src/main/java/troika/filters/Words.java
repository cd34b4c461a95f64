package troika.filters;

import java.util.Random;

/**
 * Random filters in the words of one dialect: every operator over properties, literals and what is made of
 * them, with and without parentheses. A few are without sense, so that what is refused is compared, too.
 */
final class Words {
  /** Properties that some messages have; {@code none} is never there. */
  static final String[] NAMES = {"p0", "p1", "p2", "p3", "p4", "p5", "none"};

  private static final String[] ORDERS = {"<", "<=", ">", ">="};
  private static final String[] EQUALITIES = {"=", "<>"};
  private static final String[] ARITHMETIC = {"+", "-", "*", "/", "%"};

  private static final String[] NUMBERS = {
    "0", "1", "2", "5", "10", "5L", "1.5", "2.5", ".5", "5.", "1E1", "2147483647", "2147483648", "3000000000",
    "9223372036854775807"
  };
  private static final String[] JMS_NUMBERS = {"0x5", "0Xa", "05", "012", "0.0"};
  private static final String[] TEXTS = {
    "", "a", "ab", "5", "1.5", "true", "it''s", "a%b", "a_b", "\u00e9", "\ud83d\ude00x", "a\nb"
  };
  private static final String[] PATTERNS = {
    "", "%", "_", "a%", "%b", "a_b", "_%", "%a%b%", "a!%b", "a!_b", "!!%", "5", "1._", "%'%'", "\u00e9", "_x"
  };
  private static final String[] PARTS = {"", "a", "b", "5", "%", "_", ".", "1.5", "x"};
  private static final String[] JUNK = {
    "=", "<>", "(", ")", ",", "AND", "or", "NOT", "is", "NULL", "IN", "BETWEEN", "TRUE", "5", "'a'", "p1",
    "+", "-", "--", "!", "/*", "."
  };

  private final Random random;
  private final boolean isRocketMq;

  Words(Random random, boolean isRocketMq) {
    this.random = random;
    this.isRocketMq = isRocketMq;
  }

  String filter() {
    String filter = truth(3);
    if (random.nextInt(20) > 0) return filter;
    // A word too many, or a piece too few.
    int at = random.nextInt(filter.length() + 1);
    if (random.nextBoolean()) return filter.substring(0, at) + " " + one(JUNK) + " " + filter.substring(at);
    return filter.substring(0, at) + filter.substring(Math.min(filter.length(), at + 1 + random.nextInt(4)));
  }

  private String truth(int depth) {
    if (depth > 0 && random.nextInt(3) == 0) {
      String left = truth(depth - 1);
      switch (random.nextInt(4)) {
        case 0:
          return "NOT (" + left + ")";
        case 1:
          return left + " AND " + truth(depth - 1);
        case 2:
          return left + " or " + truth(depth - 1);
        default:
          return "(" + left + " OR " + truth(depth - 1) + ") and " + truth(depth - 1);
      }
    }
    String not = random.nextBoolean() ? " NOT " : " ";
    switch (random.nextInt(isRocketMq ? 10 : 9)) {
      case 0:
        return one(NAMES);
      case 1:
        return "NOT " + one(NAMES);
      case 2:
        return value(depth) + " IS" + not + "NULL";
      case 3:
        return one(NAMES) + not + "IN ('" + one(TEXTS) + "', '" + one(TEXTS) + "')";
      case 4:
        return value(depth) + not + "BETWEEN " + value(depth) + " AND " + value(depth);
      case 5:
        return value(depth) + not + (isRocketMq ? part() : like());
      case 6:
        return value(depth) + " " + one(ORDERS) + " " + value(depth);
      default:
        return value(depth) + " " + one(EQUALITIES) + " " + value(depth);
    }
  }

  private String like() {
    String escape = random.nextBoolean() ? " ESCAPE '!'" : "";
    return "LIKE '" + one(PATTERNS).replace("'", "''") + "'" + escape;
  }

  private String part() {
    return one("CONTAINS", "startswith", "ENDSWITH") + " '" + one(PARTS) + "'";
  }

  private String value(int depth) {
    switch (random.nextInt(depth > 0 ? 12 : 8)) {
      case 0:
        return "'" + one(TEXTS) + "'";
      case 1:
        return one("TRUE", "false", "NULL", "TRUE");
      case 2:
      case 3:
        return !isRocketMq && random.nextInt(4) == 0 ? one(JMS_NUMBERS) : one(NUMBERS);
      case 8:
        return one("-", "+", "- ", "--") + value(depth - 1);
      case 9:
      case 10:
        if (isRocketMq) return "(" + value(depth - 1) + ")";
        String sum = value(depth - 1) + " " + one(ARITHMETIC) + " " + value(depth - 1);
        return random.nextBoolean() ? sum : "(" + sum + ")";
      case 11:
        return "(" + truth(depth - 1) + ")";
      default:
        return one(NAMES);
    }
  }

  private String one(String... of) {
    return of[random.nextInt(of.length)];
  }
}
