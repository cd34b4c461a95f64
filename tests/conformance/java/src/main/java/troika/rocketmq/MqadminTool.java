package troika.rocketmq;

import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.PrintStream;
import java.lang.reflect.Modifier;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.commons.cli.CommandLine;
import org.apache.commons.cli.Options;
import org.apache.commons.cli.PosixParser;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.srvutil.ServerUtil;
import org.apache.rocketmq.tools.command.SubCommand;
import troika.Scenario;

/** Runs command lines of mqadmin in this process, by the command classes in the jar of any version. */
final class MqadminTool {
  private final Scenario s;
  private final Map<String, Class<?>> commands = new TreeMap<>();
  private final Set<String> used = new TreeSet<>();

  MqadminTool(Scenario s) throws Exception {
    this.s = s;
    System.setProperty(MixAll.NAMESRV_ADDR_PROPERTY, s.nameserver());
    silenceLog();
    File path = new File(SubCommand.class.getProtectionDomain().getCodeSource().getLocation().toURI());
    try (JarFile jar = new JarFile(path)) {
      for (JarEntry entry : Collections.list(jar.entries())) {
        String name = entry.getName();
        if (name.matches(".*/command/\\w+/\\w+\\.class")) {
          Class<?> type = Class.forName(name.replace(".class", "").replace('/', '.'));
          if (SubCommand.class.isAssignableFrom(type) && !Modifier.isAbstract(type.getModifiers())) {
            commands.put(create(type).commandName(), type);
          }
        }
      }
    }
  }

  /** The jars of 4.4 have logback, which prints to the standard output. */
  private static void silenceLog() throws Exception {
    Class<?> levels;
    try {
      levels = Class.forName("ch.qos.logback.classic.Level");
    } catch (ClassNotFoundException expected) {
      return;
    }
    Object root = Class.forName("org.slf4j.LoggerFactory").getMethod("getLogger", String.class).invoke(null, "ROOT");
    root.getClass().getMethod("setLevel", levels).invoke(root, levels.getField("OFF").get(null));
  }

  private static SubCommand create(Class<?> type) throws Exception {
    return (SubCommand) type.getConstructor().newInstance();
  }

  boolean has(String command) {
    return commands.containsKey(command);
  }

  /** The commands of the jar that have not run. */
  Set<String> unused() {
    Set<String> names = new TreeSet<>(commands.keySet());
    names.removeAll(used);
    return names;
  }

  /** What the command prints, with its exception. A tilde in a word stands for a space. */
  String run(String line) throws Exception {
    return attempts(line);
  }

  /**
   * The tool 4.4 closes its own connection if two of its threads connect to the name server at once. If the request was
   * written just then, it reports a time-out without having waited.
   */
  private String attempts(String line, String... patterns) throws Exception {
    for (int left = has("producer") ? 0 : 50; ; left--) {
      long began = System.nanoTime();
      String text = execute(line, null, patterns);
      long tookMs = (System.nanoTime() - began) / 1_000_000;
      Matcher timeout = Pattern.compile("RemotingTimeoutException: .* timeout, (\\d+)").matcher(text);
      boolean isLost = shows(text, "Remoting(SendRequest|Connect)Exception")
          || timeout.find() && tookMs < Long.parseLong(timeout.group(1));
      if (!isLost || left == 0) return text;
    }
  }

  /** Runs a command that never ends: it is interrupted when it has printed {@code pattern}. */
  String runUntil(String line, String pattern) throws Exception {
    return execute(line, pattern);
  }

  /** The tool 5.5 can take seconds to shut its client down. That is not awaited if it has printed {@code wanted}. */
  private String execute(String line, String pattern, String... wanted) throws Exception {
    String[] words = Arrays.stream(line.split(" ")).map(word -> word.replace('~', ' ')).toArray(String[]::new);
    SubCommand command = create(commands.get(words[0]));
    used.add(words[0]);
    Options options = command.buildCommandlineOptions(ServerUtil.buildCommandlineOptions(new Options()));
    CommandLine parsed = new PosixParser().parse(options, Arrays.copyOfRange(words, 1, words.length));
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    PrintStream printed = new PrintStream(bytes, true, StandardCharsets.UTF_8);
    Thread thread = new Thread(() -> {
      try {
        command.execute(parsed, options, null);
      } catch (Exception e) {
        e.printStackTrace(printed);
      }
    });
    PrintStream out = System.out;
    PrintStream err = System.err;
    System.setOut(printed);
    System.setErr(printed);
    try {
      thread.start();
      if (pattern != null) {
        s.await(line, () -> !thread.isAlive() || shows(bytes.toString(StandardCharsets.UTF_8), pattern));
        thread.interrupt();
      }
      do {
        thread.join(20);
      } while (thread.isAlive()
          && !(wanted.length > 0 && isShuttingDown(thread) && shows(bytes.toString(StandardCharsets.UTF_8), wanted)));
    } finally {
      System.setOut(out);
      System.setErr(err);
    }
    return bytes.toString(StandardCharsets.UTF_8);
  }

  private static boolean isShuttingDown(Thread thread) {
    return Arrays.stream(thread.getStackTrace()).anyMatch(
        frame -> frame.getClassName().endsWith(".DefaultMQAdminExt") && frame.getMethodName().equals("shutdown"));
  }

  /** Runs a command, and checks that it prints all these regular expressions. */
  String expect(String line, String... patterns) throws Exception {
    String text = attempts(line, patterns);
    s.check(shows(text, patterns), line + " must print " + Arrays.toString(patterns) + ", not: " + text);
    return text;
  }

  /** Repeats a command until it prints them. Returns the last text. */
  String await(String line, String... patterns) throws Exception {
    String[] last = {""};
    try {
      s.await(line, () -> {
        last[0] = attempts(line, patterns);
        if (shows(last[0], patterns)) return true;
        Thread.sleep(200);
        return false;
      });
    } catch (AssertionError e) {
      throw new AssertionError(line + " must print " + Arrays.toString(patterns) + ", not: " + last[0], e);
    }
    return last[0];
  }

  static boolean shows(String text, String... patterns) {
    return Arrays.stream(patterns).allMatch(pattern -> Pattern.compile(pattern).matcher(text).find());
  }
}
