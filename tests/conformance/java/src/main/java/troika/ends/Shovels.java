package troika.ends;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import troika.Scenario;

/** The shovels of the near broker, through {@code troika bridge}. */
final class Shovels {
  private static final ObjectMapper JSON = new ObjectMapper();

  private final Scenario s;
  private final Servers servers;
  private final StringBuilder printed = new StringBuilder();
  private JsonNode lastStatus;

  /** Some keys of a definition, without their prefix. */
  record End(Map<String, Object> keys) {
    static End of(String protocol, Object uri, String kind, String name) {
      return new End(Map.of("protocol", protocol, "uri", uri, kind, name));
    }

    static End local(String kind, String name) {
      return of("local", "amqp://", kind, name);
    }

    End with(String key, Object value) {
      Map<String, Object> more = new LinkedHashMap<>(keys);
      more.put(key, value);
      return new End(more);
    }
  }

  Shovels(Scenario s, Servers servers) {
    this.s = s;
    this.servers = servers;
  }

  End openwire(String kind, String name) {
    return End.of("openwire", servers.openwireUri(), kind, name);
  }

  End rocketmq(String topic) {
    return End.of("rocketmq", servers.rocketmqUri(), "topic", topic);
  }

  private static String definition(End source, End target) throws Exception {
    Map<String, Object> keys = new LinkedHashMap<>(Map.of("reconnect-delay", 1));
    source.keys.forEach((key, value) -> keys.put("src-" + key, value));
    target.keys.forEach((key, value) -> keys.put("dest-" + key, value));
    return JSON.writeValueAsString(keys);
  }

  void add(String name, End source, End target) throws Exception {
    order("add", name, definition(source, target));
  }

  void addIsRefused(End source, End target, String reason) throws Exception {
    String said = run(false, "add", "refused", definition(source, target));
    s.check(said.contains(reason), "expected " + reason + ", found " + said);
  }

  void order(String... words) throws Exception {
    run(true, words);
  }

  private String run(boolean succeeds, String... words) throws Exception {
    List<String> command = new ArrayList<>(List.of(s.arg("troika"), "bridge"));
    command.addAll(List.of(words));
    command.addAll(List.of("--data-dir", "data"));
    ProcessBuilder builder = new ProcessBuilder(command).directory(servers.near.dir.toFile());
    Process process = builder.redirectErrorStream(true).start();
    String said = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    printed.append(said);
    s.equal(succeeds, process.waitFor() == 0, "success of " + words[0] + ", which said " + said);
    return said;
  }

  /** Returns the status of the link. */
  JsonNode await(String name, String what, Predicate<JsonNode> holds) throws Exception {
    s.await("shovel " + name + " " + what, () -> {
      lastStatus = JSON.readTree(run(true, "show", name, "--json")).path("links").path(0);
      return holds.test(lastStatus) || pause();
    });
    return lastStatus;
  }

  void awaitState(String name, String state, String reason) throws Exception {
    await(name, state + " " + reason,
        link -> link.path("state").asText().equals(state) && link.path("reason").asText().contains(reason));
  }

  void awaitCount(String name, String counter, long count) throws Exception {
    await(name, "has " + count + " " + counter, link -> link.path(counter).asLong(-1) == count);
  }

  void awaitDeleted(String name) throws Exception {
    s.await("the end of " + name, () -> !run(true, "list", "--json").contains('"' + name + '"') || pause());
  }

  /** Each look starts a process. */
  private static boolean pause() throws InterruptedException {
    Thread.sleep(100);
    return false;
  }

  String printed() {
    return printed.toString();
  }

  JsonNode lastStatus() {
    return lastStatus;
  }
}
