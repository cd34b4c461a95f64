package troika.rocketmq;

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import troika.Scenario;

/**
 * The servers of a migration. The source has two masters: Apache's with {@code apache=JARS}, or else the broker groups
 * of a Troika. With {@code acl=true}, Apache 4 needs the keys.
 */
final class MigrationBrokers {
  static final String USER = "operator";
  static final String SECRET = "planted-secret";
  static final List<String> NAMES = List.of("east", "west");
  static final String OLD = BrokerProcess.HOST + ":7876";
  static final String NEW = BrokerProcess.HOST + ":7877";
  private static final String GROUPS = "broker.groups = [\"east\", \"west\"]";
  private static final String APACHE = """
      brokerName=%s
      brokerIP1=%s
      namesrvAddr=%s
      aclEnable=%s
      flushDiskType=SYNC_FLUSH
      mappedFileSizeCommitLog=1048576
      maxHashSlotNum=10000
      maxIndexNum=100000
      diskMaxUsedSpaceRatio=95
      diskSpaceWarningLevelRatio=99
      waitTimeMillsInSendQueue=30000
      transactionCheckInterval=1000
      transactionTimeOut=1000
      """;

  final boolean isApache;
  final BrokerProcess target;
  /** The process of the first master. */
  final BrokerProcess east;
  /** All that the commands have printed. */
  final StringBuilder printed = new StringBuilder();
  private final Scenario s;
  private final List<BrokerProcess> all = new ArrayList<>();

  MigrationBrokers(Scenario s) throws Exception {
    this.s = s;
    isApache = !s.arg("apache", "").isEmpty();
    if (isApache) {
      all.add(BrokerProcess.apache(s, "names", 7876, "namesrv.NamesrvStartup", ""));
      for (String name : NAMES) {
        String settings = APACHE.formatted(name, BrokerProcess.HOST, OLD, s.arg("acl", "false"));
        BrokerProcess master = BrokerProcess.apache(s, name, port(name), "broker.BrokerStartup", settings);
        Files.writeString(master.dir.resolve("conf/plain_acl.yml"),
            "accounts:\n- accessKey: " + USER + "\n  secretKey: " + SECRET + "\n  admin: true\n");
        all.add(master);
      }
    } else {
      all.add(BrokerProcess.troika(s, "source", "east", port("east"), 7876, GROUPS));
    }
    east = all.get(isApache ? 1 : 0);
    target = BrokerProcess.troika(s, "target", "east", 7971, 7877, GROUPS);
    all.add(target);
  }

  private static int port(String broker) {
    return 7911 + 20 * NAMES.indexOf(broker);
  }

  static String master(String broker) {
    return BrokerProcess.HOST + ":" + port(broker);
  }

  void start() throws Exception {
    for (BrokerProcess server : all) {
      server.start(s);
    }
    if (isApache) {
      for (BrokerProcess master : all.subList(1, 3)) {
        s.await(master.name + " has started", 90, () -> master.output().contains("boot success"));
      }
    }
  }

  /** Does what Apache's retention does: it deletes the oldest file of the first master's log. */
  void expireFirstFile() throws Exception {
    east.stop();
    try (Stream<Path> files = Files.list(east.dir.resolve("store/commitlog"))) {
      Files.delete(files.sorted().findFirst().orElseThrow());
    }
    east.start(s);
  }

  /** Runs a command of the target, which must end with this code. Returns its text. */
  String troika(int code, String line) throws Exception {
    List<String> words = new ArrayList<>(List.of(s.arg("troika")));
    words.addAll(List.of((line + " --data-dir data").split(" ")));
    ProcessBuilder builder = new ProcessBuilder(words).directory(target.dir.toFile()).redirectErrorStream(true);
    builder.environment().put("TROIKA_SOURCE_PASSWORD", SECRET);
    Process process = builder.start();
    String text = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    printed.append(text);
    s.equal(code, process.waitFor(), "the exit code of " + line + ", which prints " + text);
    return text;
  }

  void expect(int code, String line, String... patterns) throws Exception {
    String text = troika(code, line);
    s.check(MqadminTool.shows(text, patterns), line + " must print " + List.of(patterns) + ", not: " + text);
  }

  void showOutput() throws Exception {
    for (BrokerProcess server : all) {
      List<String> lines = server.output().lines().toList();
      lines.stream().skip(Math.max(0, lines.size() - 6)).forEach(it -> System.out.println(server.name + ": " + it));
    }
  }

  void kill() throws InterruptedException {
    for (BrokerProcess server : all) {
      server.kill();
    }
  }
}
