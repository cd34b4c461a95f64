package troika.rocketmq;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import troika.Scenario;

/**
 * Every command of mqadmin, with its text and its effect. It fails if the jar has a command that it does not run.
 * With {@code judge=false} it only reports where brokers may differ.
 */
public final class Mqadmin {
  /** The commands that the programs for users and for POP run. */
  static final Set<String> ELSEWHERE = Set.of(
      "updateAclConfig", "deleteAclConfig", "getAclConfig", "clusterAclConfigVersion", "updateGlobalWhiteAddr",
      "createUser", "updateUser", "deleteUser", "getUser", "listUser", "copyUser",
      "createAcl", "updateAcl", "deleteAcl", "getAcl", "listAcl", "copyAcl",
      "setConsumeMode", "exportPopRecord");
  static final String CLUSTER = " -c DefaultCluster";

  final Scenario s;
  final MqadminTool tool;
  final DefaultMQAdminExt admin = new DefaultMQAdminExt();
  final Path files = Files.createTempDirectory(Path.of(System.getProperty("user.home")), "mqadmin");
  final String topic;
  final String group;
  final String broker;
  final boolean isFifth;

  Mqadmin(Scenario s) throws Exception {
    this.s = s;
    System.setProperty("java.io.tmpdir", files.toString());
    tool = new MqadminTool(s);
    isFifth = tool.has("haStatus");
    String version = isFifth ? "5" : tool.has("producer") ? "49" : "44";
    topic = s.name("Tooled" + version);
    group = s.name("CG_tooled" + version);
    admin.setInstanceName("checks");
    admin.setNamesrvAddr(s.nameserver());
    admin.start();
    String row = "broker-a +0 +(\\S+)";
    broker = find(tool.await("clusterList", row), row);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new Mqadmin(s).all());
  }

  void all() throws Exception {
    topics();
    groups();
    DefaultMQProducer producer = Rocket.producer(s, "PG_tooled");
    SendResult sent = null;
    for (int i = 0; i < 4; i++) {
      Message message = Rocket.message(topic, "T", "m" + i);
      message.setKeys("key" + i);
      sent = producer.send(message, new MessageQueue(topic, "broker-a", 0));
    }
    DefaultMQPushConsumer consumer = Rocket.consumer(s, "unused", "one");
    consumer.setConsumerGroup(group);
    consumer.subscribe(topic, "T");
    Queue<MessageExt> seen = Rocket.collect(consumer);
    consumer.start();
    s.await("four messages", () -> seen.size() == 4);
    clients(consumer.buildMQClientId());
    messages(sent);
    exports();
    consumer.shutdown();
    producer.shutdown();
    offsets();
    sending();
    new MqadminSettings(this).all();
    new MqadminRefusals(this).all();
    removal();
    Set<String> unused = tool.unused();
    unused.removeAll(ELSEWHERE);
    s.equal(Set.of(), unused, "commands that did not run");
    s.ok("all commands of the jar");
  }

  static String find(String text, String pattern) {
    Matcher matcher = Pattern.compile(pattern).matcher(text);
    if (!matcher.find()) throw new AssertionError(pattern + " is not in " + text);
    return matcher.group(1);
  }

  /** A step in which Apache's broker may do something else. */
  void differs(String step, String expected, String outcome) {
    if (s.arg("judge", "true").equals("true")) s.equal(expected, outcome, step);
    s.ok(step + " => " + outcome);
  }

  void awaitPermission(int bits) throws Exception {
    tool.await("topicRoute -t " + topic, "\"perm\":" + bits);
  }

  String file(String name, String text) throws Exception {
    return Files.writeString(files.resolve(name), text).toString();
  }

  void topics() throws Exception {
    tool.expect("updateTopic -r 2 -w 2 -t " + topic + CLUSTER, "create topic to " + broker + " success");
    tool.await("topicRoute -t " + topic, "\"writeQueueNums\":2", "\"perm\":6");
    for (int bits : new int[] {4, 6}) {
      tool.expect("updateTopicPerm -p " + bits + " -t " + topic + CLUSTER, "to " + bits + " in " + broker + " success");
      awaitPermission(bits);
    }
    tool.expect("topicList", "(?m)^" + topic + "$");
    tool.expect("topicClusterList -t " + topic, "DefaultCluster");
    tool.expect("allocateMQ -i 127.0.0.1,127.0.0.2 -t " + topic, "127.0.0.2", "\"queueId\":1");
    if (isFifth) {
      String list = "[{\"topicName\":\"%sa\",\"readQueueNums\":3,\"attributes\":{\"+message.type\":\"FIFO\"}},"
          + "{\"topicName\":\"%1$sb\",\"perm\":4}]";
      tool.expect("updateTopicList -f " + file("topics.json", list.formatted(topic)) + CLUSTER, "success");
      tool.await("topicRoute -t " + topic + "a", "\"readQueueNums\":3");
      tool.await("topicRoute -t " + topic + "b", "\"perm\":4");
      String twice = "[{\"topicName\":\"%sc\",\"perm\":4},{\"topicName\":\"%1$sc\",\"perm\":2}]".formatted(topic);
      tool.expect("updateTopicList -f " + file("twice.json", twice) + CLUSTER, "c twice|Duplicate key");
      boolean isStored = Dashboard.topicSettings(admin, broker).containsKey(topic + "c");
      differs("a topic twice in a list", "refused", isStored ? "stored" : "refused");
    }
    s.ok("topics");
  }

  void groups() throws Exception {
    tool.expect("updateSubGroup -r 5 -g " + group + CLUSTER, "create subscription group to " + broker + " success");
    if (isFifth) {
      String list = "[{\"groupName\":\"%sa\",\"retryMaxTimes\":2},{\"groupName\":\"%1$sb\"}]".formatted(group);
      tool.expect("updateSubGroupList -f " + file("groups.json", list) + CLUSTER, "success");
      tool.expect("getConsumerConfig -g " + group + "a", "retryMaxTimes *= *2");
      String twice = "[{\"groupName\":\"%se\"},{\"groupName\":\"%1$se\"}]".formatted(group);
      tool.expect("updateSubGroupList -f " + file("twice.json", twice) + CLUSTER, "e twice|success");
      boolean isStored = Dashboard.groupSettings(admin, broker).containsKey(group + "e");
      differs("a group twice in a list", "refused", isStored ? "stored" : "refused");
      Object all = Dashboard.topicSettings(admin, broker).keySet();
      Object allGroups = Dashboard.groupSettings(admin, broker).keySet();
      Dashboard.ask(admin, "setMaxPageSizeInGetMetadata", 2);
      pages("topics", all, Dashboard.topicSettings(admin, broker).keySet());
      pages("groups", allGroups, Dashboard.groupSettings(admin, broker).keySet());
      Dashboard.ask(admin, "setMaxPageSizeInGetMetadata", 2000);
    }
    if (tool.has("getConsumerConfig")) tool.expect("getConsumerConfig -g " + group, "retryMaxTimes *= *5");
    s.ok("groups");
  }

  /** Apache's client does not ask for the last entry if that is alone on its page. */
  void pages(String what, Object all, Set<?> paged) {
    if (s.arg("judge", "true").equals("true")) s.equal(all, paged, what + " in pages");
  }

  void clients(String client) throws Exception {
    String id = Pattern.quote(client);
    tool.await("consumerConnection -g " + group, id, topic + " +(SubExpression: )?T", "CLUSTERING");
    tool.await("consumerProgress -g " + group, topic + " +broker-a +0 +4 +4 ");
    tool.expect("consumerStatus -g " + group + " -i " + client, "#Consumer MQ Detail#", topic);
    tool.expect("getConsumerStatus -g " + group + " -t " + topic, "broker-a +0 +4");
    tool.await("producerConnection -t " + topic + " -g " + s.name("PG_tooled"), "JAVA");
    if (tool.has("producer")) tool.expect("producer -b " + broker, "producer group \\(" + s.name("PG_tooled"));
    tool.expect("topicStatus -t " + topic, "broker-a +0 +0 +4 +\\d{4}-");
    tool.expect("statsAll -t " + topic, topic + " +" + group + " +0 ");
    tool.expect("queryCq -q 0 -i 2 -t " + topic + " -g " + group, "max: 4, min: 0", "idx: 3", "tagsCode=84");
    String oldest = find(tool.run("brokerStatus -b " + broker), "earliestMessageTimeStamp *: (\\S+)");
    long age = System.currentTimeMillis() - Long.parseLong(oldest);
    String hours = find(tool.run("clusterList"), "DefaultCluster +broker-a +0 .* (\\d+\\.\\d\\d) +-?\\d\\.\\d{4}");
    boolean isRecent = age >= 0 && age < 3_600_000 && hours.startsWith("0.");
    differs("the age of the oldest message", "under an hour", isRecent ? "under an hour" : oldest);
    // Only the admin client has these.
    List<?> spans = (List<?>) Dashboard.ask(admin, "queryConsumeTimeSpan", topic, group);
    s.equal(2, spans.size(), "queues with a time span");
    if (isFifth) {
      Object topics = Dashboard.ask(Dashboard.ask(admin, "queryTopicsByConsumer", group), "getTopicList");
      s.check(((Collection<?>) topics).contains(topic), "topics of the group: " + topics);
      s.equal("T", Dashboard.ask(Dashboard.ask(admin, "querySubscription", group, topic), "getSubString"), "tags");
    }
    s.ok("clients and statistics");
  }

  /** The command writes the body to a file at a fixed place, which is removed again. */
  void expectMessage(String line) throws Exception {
    String text = tool.expect(line, "Keys: +\\[key3\\]", "Queue Offset: +3");
    Path body = Path.of(find(text, "Message Body Path: +(\\S+)"));
    s.equal("m3", Files.readString(body), "body of " + line);
    Files.delete(body);
  }

  void messages(SendResult last) throws Exception {
    tool.await("queryMsgByKey -k key3 -t " + topic, last.getMsgId() + " +0 +3");
    expectMessage("queryMsgById -i " + last.getOffsetMsgId() + (isFifth ? " -t " + topic : ""));
    expectMessage("queryMsgByUniqueKey -i " + last.getMsgId() + " -t " + topic);
    expectMessage("queryMsgByOffset -b broker-a -i 0 -o 3 -t " + topic);
    tool.expect("printMsg -d true -t " + topic, "BODY: m0", "BODY: m3");
    tool.expect("printMsgByQueue -a broker-a -i 0 -p true -d true -t " + topic, "BODY: m0", "BODY: m3");
    tool.expect("consumeMessage -b broker-a -i 0 -o 2 -t " + topic, "BODY: m2", "BODY: m3");
    tool.expect("DecodeMessageId -i " + last.getMsgId(), "date=");
    s.ok("messages");
  }

  void exports() throws Exception {
    if (!tool.has("exportConfigs")) return;
    Map<String, List<String>> wanted = Map.of(
        "Configs", List.of("\"brokerName\":\"broker-a\"", "\"masterBrokerSize\":1"),
        "Metadata", List.of("\"topicName\":\"" + topic + "\"", "\"groupName\":\"" + group + "\""),
        "Metrics", List.of("\"topicSize\":", "JAVA%V"));
    for (Map.Entry<String, List<String>> export : wanted.entrySet()) {
      String printed = tool.run("export" + export.getKey() + " -f " + files + CLUSTER);
      String text = Files.readString(Path.of(find(printed, "export (\\S+) success")));
      s.check(export.getValue().stream().allMatch(text::contains), export + " in " + text);
    }
    s.ok("exports");
  }

  void awaitOffset(String reader, int offset) throws Exception {
    tool.await("brokerConsumeStats -b " + broker, topic + " +" + reader + " +broker-a +0 +4 +" + offset + " ");
  }

  void offsets() throws Exception {
    String both = " -g " + group + " -t " + topic;
    tool.await("consumer -g " + group, "CODE: 206");
    awaitOffset(group, 4);
    tool.expect("updateSubGroup -g " + group + "c" + CLUSTER, "success");
    tool.expect("cloneGroupOffset -s " + group + " -d " + group + "c -t " + topic, "clone group offset success");
    awaitOffset(group + "c", 4);
    Dashboard.ask(admin, "cloneGroupOffset", group, group + "d", topic, true);
    tool.expect("updateSubGroup -g " + group + "d" + CLUSTER, "success");
    awaitOffset(group + "d", 4);
    String reset = tool.expect("resetOffsetByTime -s 0" + both, "broker-a +0 +(4 +4 +0 +)?0\\s");
    String resetter = reset.contains("#rollbackOffset") ? "the tool" : "the broker";
    differs("who resets without consumers", "the broker", resetter);
    tool.await("consumerProgress -g " + group, topic + " +broker-a +0 +4 +0 ");
    String skip = tool.has("skipAccumulatedMessage") ? "skipAccumulatedMessage" : "resetOffsetByTime -s -1";
    tool.expect(skip + both, "broker-a +0 +4");
    awaitOffset(group, 4);
    tool.expect("resetOffsetByTimeOld -s 2020-01-01#00:00:00:000" + both, "broker-a +0 +4 +4 +0 +0");
    String offset = find(tool.run("consumerProgress -g " + group), topic + " +broker-a +0 +4 +(\\d) ");
    differs("resetOffsetByTimeOld after a reset", "0", offset);
    s.ok("offsets");
  }

  void sending() throws Exception {
    tool.expect("sendMessage -p hello -b broker-a -i 1 -t " + topic, "SEND_OK +\\w+");
    tool.expect("topicStatus -t " + topic, "broker-a +1 +0 +1 ");
    if (tool.has("queryMsgTraceById")) trace();
    tool.expect("sendMsgStatus -b broker-a -c 2", "(?s)SEND_OK.*SEND_OK");
    tool.expect("checkMsgSendRT -s 16 -a 2 -t " + topic, "broker-a +1 +true", "Avg RT");
    String row = "DefaultCluster +broker-a +\\S+ +2 +0";
    String rows = tool.runUntil("clusterRT -s 16 -a 2 -i 600", row);
    s.check(MqadminTool.shows(rows, row), "clusterRT: " + rows);
    s.ok("sending");
  }

  /** {@code sendMessage -m true} can lose its trace: it stops its producer without waiting for that send. */
  void trace() throws Exception {
    DefaultMQProducer producer = new DefaultMQProducer("PG_traced", true, null);
    producer.setNamesrvAddr(s.nameserver());
    producer.setInstanceName("traced");
    producer.start();
    SendResult sent = producer.send(Rocket.message(topic, "T", "traced"), new MessageQueue(topic, "broker-a", 1));
    tool.await("queryMsgTraceById -i " + sent.getMsgId(), "Pub .* success");
    producer.shutdown();
  }

  boolean isDeleted(String name, String options) throws Exception {
    tool.expect("deleteSubGroup -g " + name + " -b " + broker + options, "delete subscription group .* success");
    return !Dashboard.groupSettings(admin, broker).containsKey(name);
  }

  void removal() throws Exception {
    for (String command : List.of("cleanExpiredCQ", "cleanUnusedTopic", "deleteExpiredCommitLog")) {
      if (tool.has(command)) tool.expect(command + " -b " + broker, "success");
    }
    tool.expect("printMsg -d true -t " + topic, "BODY: m0");
    differs("deleteSubGroup without -r", "deleted", isDeleted(group + "c", "") ? "deleted" : "still listed");
    s.check(isDeleted(group, isFifth ? " -r true" : ""), "the group is deleted");
    tool.expect("deleteTopic -t " + topic + CLUSTER, "from cluster .* success", "from NameServer success");
    tool.expect("topicRoute -t " + topic, "CODE: 17");
    s.ok("cleaning and deleting");
    // It runs until the process ends.
    tool.run("startMonitoring");
    tool.await("consumerConnection -g __MONITOR_CONSUMER", "OFFSET_MOVED_EVENT");
    s.ok("monitoring");
  }
}
