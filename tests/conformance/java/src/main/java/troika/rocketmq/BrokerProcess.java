package troika.rocketmq;

import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import troika.Scenario;

/** A broker or a name server that a scenario starts itself: Troika, or Apache's. It ends with the main thread. */
public final class BrokerProcess {
  /** A loopback address of this process alone, so that fixed ports are free. */
  public static final String HOST = host(ProcessHandle.current().pid());

  public final String name;
  public final Path dir;
  final int port;
  private final List<String> command = new ArrayList<>(List.of("setpriv", "--pdeathsig", "KILL"));
  private String host = HOST;
  private Process process;

  private BrokerProcess(String name, int port) throws IOException {
    this.name = name;
    this.port = port;
    dir = Files.createDirectories(Path.of(System.getProperty("user.home"), name));
  }

  private static String host(long pid) {
    return "127." + (64 + (pid >> 16 & 63)) + "." + (pid >> 8 & 255) + "." + (pid & 255);
  }

  /** With port 0, the broker or the name server gets any port. */
  static BrokerProcess troika(Scenario s, String name, int remoting, int nameserver, String settings)
      throws IOException {
    return troika(s, name, name, remoting, nameserver, settings);
  }

  static BrokerProcess troika(Scenario s, String name, String broker, int remoting, int nameserver, String settings)
      throws IOException {
    BrokerProcess made = new BrokerProcess(name, remoting == 0 ? nameserver : remoting);
    Files.writeString(made.dir.resolve("troika.toml"), """
        broker.name = "%s"
        %s
        [listeners]
        bind = "%s"
        remoting = %d
        nameserver = %d
        amqp = 0
        openwire = 0
        management = 0
        metrics = 0
        activemq_api = 0
        """.formatted(broker, settings, HOST, remoting, nameserver));
    made.command.addAll(List.of(s.arg("troika"), "serve", "--config", "troika.toml", "--data-dir", "data"));
    return made;
  }

  /** Any server. The command runs in {@link #dir}. */
  public static BrokerProcess of(String name, String host, int port, List<String> command) throws IOException {
    BrokerProcess made = new BrokerProcess(name, port);
    made.host = host;
    made.command.addAll(command);
    return made;
  }

  public static BrokerProcess apache(Scenario s, String name, int port, String main, String settings)
      throws IOException {
    BrokerProcess made = new BrokerProcess(name, port);
    Path conf = Files.createDirectories(made.dir.resolve("conf"));
    Files.writeString(conf.resolve("own.conf"), "listenPort=" + port + "\nbindAddress=" + HOST + "\n" + settings);
    for (String log : List.of("namesrv", "broker")) {
      Files.writeString(conf.resolve("logback_" + log + ".xml"), "<configuration/>");
    }
    made.command.addAll(List.of("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx768m"));
    for (String opened : List.of("java.nio", "jdk.internal.ref", "sun.nio.ch")) {
      made.command.add("--add-opens=java.base/" + opened + "=ALL-UNNAMED");
    }
    made.command.addAll(List.of("-Drocketmq.broker.diskSpaceWarningLevelRatio=0.99", "-Duser.home=" + made.dir));
    made.command.addAll(List.of("-cp", s.arg("apache") + "/*", "org.apache.rocketmq." + main, "-c", "conf/own.conf"));
    return made;
  }

  /** For a server in Java. */
  public void addJvmOptions(String... options) {
    command.addAll(command.indexOf("java") + 1, List.of(options));
  }

  public String address() {
    return host + ":" + port;
  }

  /** Returns at once, as a standby needs it. */
  public void launch() throws IOException {
    ProcessBuilder builder = new ProcessBuilder(command).directory(dir.toFile()).redirectErrorStream(true);
    builder.environment().put("ROCKETMQ_HOME", dir.toString());
    process = builder.redirectOutput(ProcessBuilder.Redirect.appendTo(dir.resolve("out").toFile())).start();
  }

  /** Returns when it listens. A Troika opens its ports one by one, and then says that it is ready. */
  public void start(Scenario s) throws Exception {
    int earlier = output().length();
    launch();
    s.await(name + " listens", () -> {
      s.check(process.isAlive(), name + " has ended: " + output());
      if (command.contains("serve") && output().indexOf("troika ready", earlier) < 0) return false;
      try (Socket socket = new Socket(host, port)) {
        return socket.isConnected();
      } catch (IOException e) {
        return false;
      }
    });
  }

  public String output() throws IOException {
    return process == null ? "" : Files.readString(dir.resolve("out"));
  }

  public void kill() throws InterruptedException {
    if (process != null) {
      process.destroyForcibly().waitFor();
    }
  }

  /** Such as {@code STOP} or {@code CONT}. */
  public void signal(String signal) throws IOException, InterruptedException {
    if (new ProcessBuilder("sh", "-c", "kill -" + signal + " " + process.pid()).start().waitFor() != 0) {
      throw new IOException(name + " has ended");
    }
  }

  /** With SIGTERM. */
  public void stop() throws InterruptedException {
    process.destroy();
    process.waitFor();
  }
}
