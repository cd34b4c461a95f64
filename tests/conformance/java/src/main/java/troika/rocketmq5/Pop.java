package troika.rocketmq5;

import static troika.Timeouts.ANSWER_MS;
import static troika.rocketmq5.PopClient.handle;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import org.apache.commons.cli.DefaultParser;
import org.apache.commons.cli.Options;
import org.apache.rocketmq.client.consumer.AckResult;
import org.apache.rocketmq.client.consumer.AckStatus;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.PopResult;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.remoting.protocol.RequestCode;
import org.apache.rocketmq.remoting.protocol.admin.OffsetWrapper;
import org.apache.rocketmq.remoting.protocol.header.NotificationRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.PopMessageRequestHeader;
import org.apache.rocketmq.srvutil.ServerUtil;
import org.apache.rocketmq.tools.command.SubCommand;
import org.apache.rocketmq.tools.command.consumer.SetConsumeModeSubCommand;
import org.apache.rocketmq.tools.command.export.ExportPopRecordCommand;
import troika.Scenario;

/** POP, with the push consumer and with single requests. It runs unchanged with Apache's broker. */
public final class Pop {
  private final Scenario s;
  private final PopClient client;
  /** Another connection of the same group. */
  private final PopClient other;

  private final DefaultMQProducer producer;

  private Pop(Scenario s) throws Exception {
    this.s = s;
    client = new PopClient(s.nameserver(), s.name("CG_pop"), ANSWER_MS).locate();
    other = new PopClient(s.nameserver(), client.group, ANSWER_MS).locate();
    producer = new DefaultMQProducer(s.name("PG_pop"));
    producer.setNamesrvAddr(s.nameserver());
    producer.start();
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> new Pop(s).run());
  }

  private void run() throws Exception {
    // The push consumer's first retry takes 10 s, so the other steps run meanwhile.
    String pushed = topic("PopPush", 2, 20);
    Queue<String> seen = startPushConsumer(pushed);
    receipts();
    expiryAndDeadLetter();
    filters();
    ordered();
    waiting();
    badRequests();
    mqadmin(new ExportPopRecordCommand(), "-b " + client.address);
    s.ok("exportPopRecord");
    s.await("all messages, and the failed one again", () -> seen.contains("m7*1") && seen.size() >= 21);
    List<String> expected = new ArrayList<>(IntStream.range(0, 20).mapToObj(n -> "m" + n).toList());
    expected.add("m7*1");
    s.equal(expected.stream().sorted().toList(), seen.stream().sorted().toList(), "what the push consumer got");
    try (PopClient watcher = new PopClient(s.nameserver(), s.name("CG_pop_push"), ANSWER_MS).locate()) {
      s.await("the push consumer has acknowledged all", () -> watcher.lag(pushed) == 0);
    }
    s.ok("a push consumer pops after setConsumeMode, and gets a failed message again");
  }

  /** A new topic with messages {@code m0}, {@code m1} and so on, in turn in its queues. */
  private String topic(String base, int queues, int messages) throws Exception {
    String topic = s.name(base);
    client.api.createTopic(client.address, "TBW102", new TopicConfig(topic, queues, queues, 6), ANSWER_MS);
    awaitRoute(topic);
    for (int n = 0; n < messages; n++) send(topic, n % queues, n);
    // Apache puts a message into its queue after it has answered.
    s.await("the messages are in their queues", () -> {
      var offsets = client.api.getTopicStatsInfo(client.address, topic, ANSWER_MS).getOffsetTable().values();
      return offsets.stream().mapToLong(one -> one.getMaxOffset()).sum() == messages;
    });
    return topic;
  }

  private void awaitRoute(String topic) throws Exception {
    s.await("a route to " + topic, () -> {
      try {
        return !producer.fetchPublishMessageQueues(topic).isEmpty();
      } catch (MQClientException e) {
        return false;
      }
    });
  }

  private void send(String topic, int queue, int n) throws Exception {
    Message message = new Message(topic, n % 2 == 0 ? "even" : "odd", ("m" + n).getBytes(StandardCharsets.UTF_8));
    message.putUserProperty("n", String.valueOf(n));
    producer.send(message, new MessageQueue(topic, client.brokerName, queue));
  }

  private static String shown(MessageExt message) {
    return PopClient.text(message) + (message.getReconsumeTimes() > 0 ? "*" + message.getReconsumeTimes() : "");
  }

  private static String shown(List<MessageExt> messages) {
    return String.join(" ", messages.stream().map(Pop::shown).toList());
  }

  private List<MessageExt> awaitPop(String topic, Consumer<PopMessageRequestHeader> change) throws Exception {
    List<MessageExt> found = new ArrayList<>();
    Consumer<PopMessageRequestHeader> waits = change.andThen(h -> h.setPollTime(500));
    s.await("a message of " + topic, () -> found.addAll(client.pop(topic, waits)));
    return found;
  }

  private void mqadmin(SubCommand command, String words) throws Exception {
    System.setProperty(MixAll.NAMESRV_ADDR_PROPERTY, s.nameserver());
    Options options = command.buildCommandlineOptions(ServerUtil.buildCommandlineOptions(new Options()));
    command.execute(new DefaultParser().parse(options, words.split(" ")), options, null);
  }

  private Queue<String> startPushConsumer(String topic) throws Exception {
    String group = s.name("CG_pop_push");
    mqadmin(new SetConsumeModeSubCommand(), "-c DefaultCluster -t " + topic + " -g " + group + " -m POP -q 8");
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
    consumer.setNamesrvAddr(s.nameserver());
    consumer.setInstanceName("popping");
    consumer.setClientRebalance(false);
    consumer.setPopInvisibleTime(300_000);
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe(topic, "*");
    Queue<String> seen = new ConcurrentLinkedQueue<>();
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      String one = shown(messages.get(0));
      seen.add(handle(messages.get(0)) == null ? "pulled" : one);
      return one.equals("m7") ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
    return seen;
  }

  private void receipts() throws Exception {
    String topic = topic("PopReceipts", 1, 6);
    RemotingCommand peeked = raw(RequestCode.PEEK_MESSAGE, topic, "maxMsgNums=2");
    s.equal("m0 m1", shown(MessageDecoder.decodes(ByteBuffer.wrap(peeked.getBody()))), "peeked");
    PopResult result = client.popResult(topic, h -> h.setMaxMsgNums(4));
    List<MessageExt> first = result.getMsgFoundList();
    s.equal("m0 m1 m2 m3", shown(first), "the first pop");
    s.equal(2L, result.getRestNum(), "the rest");
    List<MessageExt> second = other.pop(topic, h -> {});
    s.equal("m4 m5", shown(second), "the second pop");
    s.ok("a popped message is invisible => " + client.popResult(topic, h -> {}).getPopStatus());
    OffsetWrapper offsets =
        client.api.getConsumeStats(client.address, client.group, topic, ANSWER_MS).getOffsetTable().values()
            .iterator().next();
    s.ok("offsets with messages in flight => " + offsets.getConsumerOffset() + " " + offsets.getPullOffset());

    s.equal(AckStatus.OK, other.ack(topic, handle(first.get(0))).getStatus(), "an ack on another connection");
    s.ok("a second ack => " + client.ack(topic, handle(first.get(0))).getStatus());
    List<MessageExt> batch = List.of(first.get(1), first.get(3), second.get(0), second.get(1));
    s.equal(AckStatus.OK, client.ackAll(topic, batch).getStatus(), "a batch of acks");
    AckResult changed = client.changeInvisibleTime(topic, handle(first.get(2)), 1000);
    s.equal(AckStatus.OK, changed.getStatus(), "a shorter invisible time");
    List<MessageExt> again = awaitPop(topic, h -> {});
    s.equal("m2*1", shown(again), "what comes again");
    s.equal(first.get(2).getMsgId(), again.get(0).getMsgId(), "its id");
    s.equal(topic, again.get(0).getTopic(), "its topic");
    s.check(again.get(0).getProperty(MessageConst.PROPERTY_FIRST_POP_TIME) != null, "the time of its first pop");
    s.ok("the offset of a redelivered message => " + again.get(0).getQueueOffset());
    AckResult longer = client.changeInvisibleTime(topic, handle(again.get(0)), 600_000);
    s.equal(AckStatus.OK, client.ack(topic, longer.getExtraInfo()).getStatus(), "an ack with the new handle");
    s.await("no lag", () -> client.lag(topic) == 0);
    s.ok("acks, batches of acks and a changed invisible time");
    AckResult dead = client.changeInvisibleTime(topic, changed.getExtraInfo(), 600_000);
    s.ok("a change with a dead handle => " + dead.getStatus());

    client.api.invokeBrokerToResetOffset(client.address, topic, client.group, 0, 0, 4L, ANSWER_MS);
    s.equal("m4 m5", shown(awaitPop(topic, h -> {})), "after a reset");
    s.ok("a reset");
  }

  private void expiryAndDeadLetter() throws Exception {
    String topic = topic("PopExpiry", 1, 1);
    s.equal("m0", shown(client.pop(topic, h -> h.setInvisibleTime(1000))), "the first delivery");
    MessageExt again = awaitPop(topic, h -> {}).get(0);
    s.equal("m0*1", shown(again), "after its expiry");
    client.api.consumerSendMessageBack(client.address, client.brokerName, again, client.group, -1, ANSWER_MS, 0);
    s.equal(AckStatus.OK, client.ack(topic, handle(again)).getStatus(), "the ack of a dead letter");
    MessageExt dead = awaitPop(MixAll.getDLQTopic(client.group), h -> {}).get(0);
    s.equal(again.getMsgId(), dead.getMsgId(), "the dead letter");
    s.ok("a message expires and becomes a dead letter => " + shown(dead));
  }

  private void filters() throws Exception {
    String tagged = topic("PopTags", 1, 4);
    s.equal("m1 m3", shown(client.pop(tagged, h -> filter(h, "TAG", "odd || none"))), "by tag");
    String selected = topic("PopSql", 1, 4);
    s.equal("m2 m3", shown(client.pop(selected, h -> filter(h, "SQL92", "n > 1"))), "by SQL92");
    s.ok("what a filter has skipped => [" + shown(client.pop(selected, h -> {})) + "]");
  }

  private static void filter(PopMessageRequestHeader header, String type, String expression) {
    header.setExpType(type);
    header.setExp(expression);
  }

  private static Consumer<PopMessageRequestHeader> inOrder(String attempt) {
    return header -> {
      header.setOrder(true);
      header.setMaxMsgNums(2);
      header.setAttemptId(attempt);
    };
  }

  private void ordered() throws Exception {
    String topic = topic("PopOrdered", 1, 4);
    s.equal("m0 m1", shown(client.pop(topic, inOrder("a"))), "the first batch");
    s.equal("", shown(other.pop(topic, inOrder("b"))), "a blocked queue");
    List<MessageExt> repeated = other.pop(topic, inOrder("a"));
    s.equal("m0 m1", shown(repeated), "the same attempt");
    client.ack(topic, handle(repeated.get(0)));
    client.changeInvisibleTime(topic, handle(repeated.get(1)), 500);
    List<MessageExt> again = awaitPop(topic, inOrder("c"));
    s.equal("m1*1 m2", shown(again), "after the expiry");
    s.ok("an ordered ack with a stale handle => " + client.ack(topic, handle(repeated.get(1))).getStatus());
    s.equal(AckStatus.OK, client.ackAll(topic, again).getStatus(), "a batch of ordered acks");
    s.equal("m3", shown(awaitPop(topic, inOrder("d"))), "the next batch");
    s.ok("ordered messages");

    String gapped = topic("PopGap", 1, 5);
    Consumer<PopMessageRequestHeader> three = header -> header.setMaxMsgNums(3);
    List<MessageExt> batch = client.pop(gapped, inOrder("e").andThen(three));
    s.equal("m0 m1 m2", shown(batch), "a batch of three");
    client.ack(gapped, handle(batch.get(1)));
    client.ack(gapped, handle(batch.get(2)));
    client.changeInvisibleTime(gapped, handle(batch.get(0)), 100);
    s.equal("m0*1 m1*1 m2*1", shown(awaitPop(gapped, inOrder("f").andThen(three))), "the retry");
    s.ok("an ordered batch is retried from its first unacknowledged message");
  }

  private void waiting() throws Exception {
    String topic = topic("PopWaiting", 2, 0);
    NotificationRequestHeader header = new NotificationRequestHeader();
    header.setConsumerGroup(client.group);
    header.setTopic(topic);
    header.setQueueId(-1);
    s.equal(false, client.api.notification(client.address, header, ANSWER_MS).get(), "an empty topic");
    s.ok("a pop that waits in vain => " + client.popResult(topic, h -> h.setPollTime(200)).getPopStatus());
    CompletableFuture<String> popped = CompletableFuture.supplyAsync(() -> {
      try {
        return shown(other.pop(topic, h -> h.setPollTime(60_000)));
      } catch (Exception e) {
        return e.toString();
      }
    });
    s.await("a pop waits", () -> {
      RemotingCommand info = raw(RequestCode.POLLING_INFO, topic, "queueId=-1");
      return "1".equals(info.getExtFields().get("pollingNum"));
    });
    send(topic, 1, 0);
    s.equal("m0", popped.get(), "the waiting pop");
    header.setPollTime(60_000);
    CompletableFuture<Boolean> notified = client.api.notification(client.address, header, 2 * 60_000);
    send(topic, 0, 1);
    s.equal(true, notified.get(), "the notification");
    s.ok("pops and notifications wait");
  }

  /** Sends the fields of all POP requests, with one change. */
  private RemotingCommand raw(int code, String topic, String change) throws Exception {
    RemotingCommand request = RemotingCommand.createRequestCommand(code, null);
    String fields = "consumerGroup=" + client.group + ",topic=" + topic + ",queueId=0,maxMsgNums=1,invisibleTime=60000,"
        + "pollTime=0,bornTime=0,initMode=0,offset=0,extraInfo=0 1 60000 0 0 broker-a 0 0," + change;
    for (String field : fields.split(",")) request.addExtField(field.split("=")[0], field.split("=")[1]);
    return client.api.getRemotingClient().invokeSync(client.address, request, ANSWER_MS);
  }

  private void badRequests() throws Exception {
    String topic = topic("PopBad", 1, 1);
    for (String change : List.of("maxMsgNums=33", "queueId=1", "topic=Unknown", "bornTime=1", "exp=||")) {
      s.ok("a pop with " + change + " => " + raw(RequestCode.POP_MESSAGE, topic, change).getCode());
    }
    for (String change : List.of("offset=0", "offset=9", "queueId=1", "topic=Unknown", "extraInfo=x")) {
      s.ok("a forged ack with " + change + " => " + raw(RequestCode.ACK_MESSAGE, topic, change).getCode());
    }
    s.ok("a change beyond the end => " + raw(RequestCode.CHANGE_MESSAGE_INVISIBLETIME, topic, "offset=1").getCode());
    s.ok("an empty batch of acks => " + raw(RequestCode.BATCH_ACK_MESSAGE, topic, "offset=0").getCode());
    s.equal("m0", shown(client.pop(topic, h -> {})), "the message after forged acks");
    s.ok("a peek without messages => " + raw(RequestCode.PEEK_MESSAGE, topic, "offset=0").getCode());
  }
}
