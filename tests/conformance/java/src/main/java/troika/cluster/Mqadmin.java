package troika.cluster;

import java.util.Arrays;
import java.util.List;
import org.apache.commons.cli.CommandLine;
import org.apache.commons.cli.Options;
import org.apache.commons.cli.PosixParser;
import org.apache.rocketmq.common.MQVersion;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.srvutil.ServerUtil;
import org.apache.rocketmq.tools.command.MQAdminStartup;
import org.apache.rocketmq.tools.command.SubCommand;
import org.apache.rocketmq.tools.command.broker.GetBrokerConfigCommand;
import org.apache.rocketmq.tools.command.cluster.ClusterListSubCommand;
import org.apache.rocketmq.tools.command.consumer.ConsumerProgressSubCommand;
import org.apache.rocketmq.tools.command.message.QueryMsgByKeySubCommand;
import org.apache.rocketmq.tools.command.topic.DeleteTopicSubCommand;
import org.apache.rocketmq.tools.command.topic.TopicRouteSubCommand;
import org.apache.rocketmq.tools.command.topic.TopicStatusSubCommand;
import org.apache.rocketmq.tools.command.topic.UpdateTopicSubCommand;

/** Runs Apache's mqadmin in this process, which saves a start of Java for each command. */
final class Mqadmin {
  private Mqadmin() {}

  static void run(String[] words) {
    if (MQVersion.getVersionDesc(MQVersion.CURRENT_VERSION).startsWith("V5")) {
      MQAdminStartup.main0(words, null);
      return;
    }
    // The main class of 4.9 needs a logging library that the tests do not have.
    List<SubCommand> commands = List.of(new ClusterListSubCommand(), new UpdateTopicSubCommand(),
        new TopicRouteSubCommand(), new TopicStatusSubCommand(), new DeleteTopicSubCommand(),
        new ConsumerProgressSubCommand(), new QueryMsgByKeySubCommand(), new GetBrokerConfigCommand());
    SubCommand command = commands.stream().filter(it -> it.commandName().equals(words[0])).findAny().orElseThrow();
    Options options = command.buildCommandlineOptions(ServerUtil.buildCommandlineOptions(new Options()));
    String[] rest = Arrays.copyOfRange(words, 1, words.length);
    CommandLine line = ServerUtil.parseCmdLine(words[0], rest, options, new PosixParser());
    System.setProperty(MixAll.NAMESRV_ADDR_PROPERTY, line.getOptionValue('n'));
    try {
      command.execute(line, options, null);
    } catch (Exception e) {
      e.printStackTrace(System.out);
    }
  }
}
