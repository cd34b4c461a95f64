package troika.rocketmq;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.commons.cli.CommandLine;
import org.apache.commons.cli.Options;
import org.apache.commons.cli.PosixParser;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.srvutil.ServerUtil;
import org.apache.rocketmq.tools.command.SubCommand;
import org.apache.rocketmq.tools.command.message.*;
import troika.Scenario;

/**
 * Messages found by key, by id and by trace, with the client and with mqadmin: at once, after a restart, when the
 * log has grown by some files, and no more when retention has removed them (argument {@code trimmed=true}).
 */
public final class Queries {
  static final int MESSAGES = 10;
  /** Found by nobody. */
  static final int NO_MESSAGE = 208;

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      if (s.arg("trimmed", "false").equals("true")) trimmed(s);
      else body(s);
    });
  }

  static void body(Scenario s) throws Exception {
    String topic = s.name("QueriesTest");
    DefaultMQProducer p = producer(s, true);
    List<SendResult> sent = new ArrayList<>();
    long began = System.currentTimeMillis();
    for (int i = 0; i < MESSAGES; i++) {
      sent.add(p.send(new Message(topic, "TagA", "all n" + i, ("m" + i).getBytes(StandardCharsets.UTF_8))));
    }
    p.send(new Message(s.name("QueriesOther"), "TagA", "all n3", "elsewhere".getBytes(StandardCharsets.UTF_8)));
    check(s, p, topic, sent);
    s.ok("by key and by id");
    s.equal(0, count(p, topic, "all", 0, began - 10_000), "messages stored before the first");
    s.equal(3, p.queryMessage(topic, "all", 3, 0, Long.MAX_VALUE).getMessageList().size(), "three at most");
    s.ok("by time and number");
    tools(s, topic, sent.get(3));

    s.killServer();
    check(s, p, topic, sent);
    s.ok("after a restart");

    byte[] large = new byte[4_000_000];
    for (int i = 0; i < 40; i++) {
      p.send(new Message(s.name("QueriesFiller"), "TagA", "filler" + i, large));
    }
    check(s, p, topic, sent);
    for (int i : new int[] {0, 20, 39}) {
      s.await("filler" + i, () -> count(p, s.name("QueriesFiller"), "filler" + i, 0, Long.MAX_VALUE) == 1);
    }
    s.ok("when the log has grown by 160 MB");
    p.shutdown();
  }

  /** The broker keeps some hundred kilobytes of each queue. */
  static void trimmed(Scenario s) throws Exception {
    String topic = s.name("QueriesTrimmed");
    DefaultMQProducer p = producer(s, false);
    p.send(new Message(topic, "TagA", "first", "x".getBytes(StandardCharsets.UTF_8)));
    MessageQueue queue = p.fetchPublishMessageQueues(topic).get(0);
    int messages = 3000;
    for (int from = 0; from < messages; from += 100) {
      List<Message> batch = new ArrayList<>();
      for (int i = from; i < from + 100; i++) batch.add(new Message(topic, "TagA", "k" + i, new byte[200]));
      p.send(batch, queue);
    }
    s.await("the oldest page removed", () -> count(p, topic, "k5", 0, Long.MAX_VALUE) == 0);
    s.equal(1, count(p, topic, "k" + (messages - 1), 0, Long.MAX_VALUE), "the newest message");
    s.ok("what retention has removed is not found");
    p.shutdown();
  }

  static DefaultMQProducer producer(Scenario s, boolean traced) throws Exception {
    DefaultMQProducer p = new DefaultMQProducer(s.name("PG_queries"), null, traced, null);
    p.setNamesrvAddr(s.nameserver());
    p.setRetryTimesWhenSendFailed(10);
    p.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE);
    p.start();
    return p;
  }

  /** Each message is found by its own key, by the common one and by its id, where it was stored. */
  static void check(Scenario s, DefaultMQProducer p, String topic, List<SendResult> sent) throws Exception {
    s.await("all messages by their key", () -> count(p, topic, "all", 0, Long.MAX_VALUE) == MESSAGES);
    for (int i = 0; i < MESSAGES; i++) {
      List<MessageExt> found = p.queryMessage(topic, "n" + i, 32, 0, Long.MAX_VALUE).getMessageList();
      s.equal(1, found.size(), "messages with the key n" + i);
      SendResult result = sent.get(i);
      MessageExt byKey = p.viewMessage(topic, result.getMsgId());
      MessageExt byPlace = p.viewMessage(topic, result.getOffsetMsgId());
      for (MessageExt m : List.of(found.get(0), byKey, byPlace)) {
        s.equal("m" + i, Rocket.text(m), "body");
        s.equal(result.getMsgId(), m.getMsgId(), "id");
        s.equal(result.getMessageQueue().getQueueId(), m.getQueueId(), "queue of m" + i);
        s.equal(result.getQueueOffset(), m.getQueueOffset(), "offset of m" + i);
      }
    }
  }

  static int count(DefaultMQProducer p, String topic, String key, long from, long to) throws Exception {
    try {
      return p.queryMessage(topic, key, 64, from, to).getMessageList().size();
    } catch (MQClientException e) {
      if (e.getResponseCode() == NO_MESSAGE) return 0;
      throw e;
    }
  }

  static void tools(Scenario s, String topic, SendResult sent) throws Exception {
    String id = sent.getMsgId();
    String place = String.format("%4d %40d", sent.getMessageQueue().getQueueId(), sent.getQueueOffset());
    String byKey = mqadmin(s, new QueryMsgByKeySubCommand(), "-t", topic, "-k", "n3");
    s.check(byKey.contains(id) && byKey.contains(place), "queryMsgByKey says " + byKey);
    for (String said : List.of(
        mqadmin(s, new QueryMsgByUniqueKeySubCommand(), "-t", topic, "-i", id),
        mqadmin(s, new QueryMsgByIdSubCommand(), "-t", topic, "-i", sent.getOffsetMsgId()))) {
      for (String part : List.of(topic, "[all n3]", id)) {
        s.check(said.contains(part), "no " + part + " in " + said);
      }
    }
    s.await("a trace of the message", () ->
        mqadmin(s, new QueryMsgTraceByIdSubCommand(), "-i", id).contains(s.name("PG_queries")));
    s.ok("with mqadmin, and its trace");
  }

  /** What a command of mqadmin prints. */
  static String mqadmin(Scenario s, SubCommand command, String... words) throws Exception {
    System.setProperty(MixAll.NAMESRV_ADDR_PROPERTY, s.nameserver());
    Options options = command.buildCommandlineOptions(ServerUtil.buildCommandlineOptions(new Options()));
    List<String> known = new ArrayList<>();
    // Older versions lack some.
    for (int i = 0; i < words.length; i += 2) {
      if (options.hasOption(words[i].substring(1))) known.addAll(List.of(words[i], words[i + 1]));
    }
    String[] taken = known.toArray(new String[0]);
    CommandLine line = ServerUtil.parseCmdLine(command.commandName(), taken, options, new PosixParser());
    ByteArrayOutputStream said = new ByteArrayOutputStream();
    PrintStream before = System.out;
    System.setOut(new PrintStream(said, true, StandardCharsets.UTF_8));
    try {
      command.execute(line, options, null);
    } catch (Exception e) {
      // A message that is not there yet is an error to some.
      e.printStackTrace(System.out);
    } finally {
      System.setOut(before);
    }
    return said.toString(StandardCharsets.UTF_8);
  }
}
