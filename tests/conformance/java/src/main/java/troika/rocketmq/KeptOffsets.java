package troika.rocketmq;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.commons.cli.CommandLine;
import org.apache.commons.cli.Options;
import org.apache.commons.cli.PosixParser;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.srvutil.ServerUtil;
import org.apache.rocketmq.tools.command.SubCommand;
import org.apache.rocketmq.tools.command.consumer.DeleteSubscriptionGroupCommand;
import org.apache.rocketmq.tools.command.consumer.UpdateSubGroupSubCommand;
import org.apache.rocketmq.tools.command.topic.UpdateTopicSubCommand;
import troika.Scenario;

/** {@code mqadmin deleteSubGroup} keeps the offsets for the next group of that name, unless it has {@code -r true}. */
@SuppressWarnings("deprecation")
public final class KeptOffsets {
  private KeptOffsets() {}

  public static void main(String[] argv) {
    Scenario.run(argv, KeptOffsets::body);
  }

  static void body(Scenario s) throws Exception {
    String topic = s.name("KeptOffsetsTest");
    String group = s.name("CG_kept");
    System.setProperty(MixAll.NAMESRV_ADDR_PROPERTY, s.nameserver());
    mqadmin(s, new UpdateTopicSubCommand(), "-c DefaultCluster -r 1 -w 1 -t " + topic);
    DefaultMQProducer p = Rocket.producer(s, "PG_kept");
    for (int i = 0; i < 3; i++) p.send(Rocket.message(topic, "T", "m" + i));
    String where = "-c DefaultCluster -g " + group;
    Map<String, String> queue = Map.of("consumerGroup", group, "topic", topic, "queueId", "0");
    mqadmin(s, new UpdateSubGroupSubCommand(), where);
    Administered.ask(s, p, 15, Map.of("consumerGroup", group, "topic", topic, "queueId", "0", "commitOffset", "2"));
    for (String option : new String[] {"", " -r false", " -r true"}) {
      mqadmin(s, new DeleteSubscriptionGroupCommand(), where + option);
      s.check(!Administered.text(Administered.ask(s, p, 201, Map.of())).contains(group), "the group is listed");
      mqadmin(s, new UpdateSubGroupSubCommand(), where);
      String offset = Administered.ask(s, p, 14, queue).getExtFields().get("offset");
      s.equal(option.endsWith("true") ? "0" : "2", offset, "the offset");
      s.ok("deleteSubGroup" + option + " => the next group begins at " + offset);
    }
    p.shutdown();
  }

  private static void mqadmin(Scenario s, SubCommand command, String words) throws Exception {
    Options options = command.buildCommandlineOptions(ServerUtil.buildCommandlineOptions(new Options()));
    CommandLine line = new PosixParser().parse(options, words.split(" "));
    PrintStream out = System.out;
    ByteArrayOutputStream printed = new ByteArrayOutputStream();
    System.setOut(new PrintStream(printed, true, StandardCharsets.UTF_8));
    try {
      command.execute(line, options, null);
    } finally {
      System.setOut(out);
    }
    String text = printed.toString(StandardCharsets.UTF_8);
    s.check(text.contains("success"), command.commandName() + " " + words + ": " + text);
  }
}
