package troika.rocketmq;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.commons.cli.CommandLine;
import org.apache.commons.cli.Options;
import org.apache.commons.cli.PosixParser;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.MQVersion;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.tools.command.SubCommand;
import org.apache.rocketmq.tools.command.SubCommandException;
import troika.Scenario;

/** The commands of mqadmin with the keys of one user. The tool itself reads one pair of keys from a file. */
final class SigningTool {
  /** The classes of the commands that are not in the package {@code auth}. */
  private static final Map<String, String> CLASSES = Map.of(
      "updateTopic", "topic.UpdateTopicSubCommand",
      "deleteTopic", "topic.DeleteTopicSubCommand",
      "updateSubGroup", "consumer.UpdateSubGroupSubCommand",
      "deleteSubGroup", "consumer.DeleteSubscriptionGroupCommand",
      "exportMetadata", "export.ExportMetadataCommand",
      "updateAclConfig", "acl.UpdateAccessConfigSubCommand",
      "deleteAclConfig", "acl.DeleteAccessConfigSubCommand",
      "getAclConfig", "acl.GetAccessConfigSubCommand",
      "clusterAclConfigVersion", "acl.ClusterAclConfigVersionListSubCommand",
      "updateGlobalWhiteAddr", "acl.UpdateGlobalWhiteAddrSubCommand");

  private final Scenario s;
  private final RPCHook keys;

  SigningTool(Scenario s, RPCHook keys) throws ReflectiveOperationException {
    this.s = s;
    this.keys = keys;
    System.setProperty("rocketmq.namesrv.addr", s.nameserver());
    // The compiler would put in the version of its own jars.
    Object version = MQVersion.class.getField("CURRENT_VERSION").get(null);
    System.setProperty("rocketmq.remoting.version", version.toString());
  }

  /** Runs a command, by default for the cluster. Returns its lines, joined by semicolons, or {@code refused CODE}. */
  String run(String line) throws Exception {
    boolean isCopy = line.startsWith("copy");
    String[] words = (line + (isCopy || line.contains(" -b ") ? "" : " -c DefaultCluster")).split(" ");
    String ofAuth = "auth." + Character.toUpperCase(words[0].charAt(0)) + words[0].substring(1)
        + (isCopy ? "s" : "") + "SubCommand";
    Class<?> type = Class.forName("org.apache.rocketmq.tools.command." + CLASSES.getOrDefault(words[0], ofAuth));
    SubCommand command = (SubCommand) type.getConstructor().newInstance();
    s.equal(words[0], command.commandName(), "the command");
    Options options = command.buildCommandlineOptions(new Options());
    CommandLine parsed = new PosixParser().parse(options, Arrays.copyOfRange(words, 1, words.length));
    PrintStream before = System.out;
    ByteArrayOutputStream printed = new ByteArrayOutputStream();
    System.setOut(new PrintStream(printed, true, StandardCharsets.UTF_8));
    try {
      command.execute(parsed, options, keys);
    } catch (SubCommandException e) {
      return "refused " + code(e);
    } finally {
      System.setOut(before);
    }
    return printed.toString(StandardCharsets.UTF_8).lines()
        .map(one -> one.trim().replaceAll("\\s+", " "))
        .filter(one -> !one.isEmpty() && !one.startsWith("#"))
        .collect(Collectors.joining("; "));
  }

  /** The address of the cluster's broker. It creates a group. */
  String broker() throws Exception {
    return Mqadmin.find(run("updateSubGroup -g located"), "group to (\\S+) success");
  }

  /** Runs a command that must succeed. */
  void change(String line) throws Exception {
    String printed = run(line);
    s.check(printed.contains("success"), line + ": " + printed);
  }

  /** The broker's code in a failure, or the failure itself. */
  static String code(Throwable failure) {
    String code = failure + " " + failure.getCause();
    for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
      if (cause instanceof MQBrokerException e) {
        code = String.valueOf(e.getResponseCode());
      } else if (cause instanceof MQClientException e && e.getResponseCode() > 0) {
        code = String.valueOf(e.getResponseCode());
      }
    }
    return code;
  }
}
