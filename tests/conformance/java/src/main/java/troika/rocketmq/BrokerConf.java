package troika.rocketmq;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.command.MQAdminStartup;
import troika.Scenario;

/** A client and mqadmin see the effect of each setting in rocketmq/broker.conf. */
public final class BrokerConf {
  private static final int MESSAGE_ILLEGAL = 13;
  private static final int GROUP_NOT_EXIST = 26;

  private BrokerConf() {}

  public static void main(String[] argv) {
    Scenario.run(argv, BrokerConf::body);
  }

  @SuppressWarnings("deprecation")
  static void body(Scenario s) throws Exception {
    String settings = mqadmin(s, "getBrokerConfig -c Shop").replaceAll(" *= *", "=");
    for (String line : List.of("brokerName=west", "autoCreateSubscriptionGroup=false", "defaultTopicQueueNums=2",
        "maxMessageSize=2048", "messageDelayLevel=1s 2s", "timerMaxDelaySec=60", "transactionTimeOut=100",
        "transactionCheckInterval=200", "transactionCheckMax=1000", "fileReservedTime=48")) {
      s.check(settings.lines().anyMatch(line::equals), line + " in " + settings);
    }
    s.ok("mqadmin getBrokerConfig shows the file's values");

    String topic = s.name("ConfTest");
    DefaultMQProducer p = Rocket.producer(s, "PG_conf");
    MessageQueue queue = p.send(Rocket.message(topic, "T", "first")).getMessageQueue();
    s.equal("west", queue.getBrokerName(), "the broker");
    s.await("the topic has two queues",
        () -> mqadmin(s, "topicRoute -t " + topic).contains("\"writeQueueNums\":2"));
    s.ok("defaultTopicQueueNums");

    s.equal(MESSAGE_ILLEGAL, refusal(() -> p.send(new Message(topic, new byte[3000]), queue)), "a large message");
    s.ok("maxMessageSize");

    Message timed = Rocket.message(topic, "T", "timed");
    timed.getProperties().put("TIMER_DELAY_SEC", "120");
    s.equal(MESSAGE_ILLEGAL, refusal(() -> p.send(timed, queue)), "a distant timer");
    s.ok("timerMaxDelaySec");

    String group = s.name("CG_conf");
    DefaultMQPullConsumer c = new DefaultMQPullConsumer(group);
    c.setNamesrvAddr(s.nameserver());
    c.start();
    s.equal(GROUP_NOT_EXIST, refusal(() -> c.pull(queue, "*", 0, 32)), "a pull of an unknown group");
    s.check(mqadmin(s, "updateSubGroup -c Shop -g " + group).contains("success"), "the group is created");
    s.await("the first message", () -> c.pull(queue, "*", 0, 32).getNextBeginOffset() == 1);
    s.ok("autoCreateSubscriptionGroup");

    // By default, this level is two hours.
    Message delayed = Rocket.message(topic, "T", "delayed");
    delayed.setDelayTimeLevel(18);
    p.send(delayed, queue);
    s.await("the delayed message", () -> c.maxOffset(queue) == 2);
    s.ok("messageDelayLevel");

    transactions(s, topic);
    c.shutdown();
    p.shutdown();
  }

  /** By default, five checks take two minutes. */
  static void transactions(Scenario s, String topic) throws Exception {
    AtomicInteger checks = new AtomicInteger();
    TransactionMQProducer p = new TransactionMQProducer(s.name("PG_conf_tx"));
    p.setNamesrvAddr(s.nameserver());
    p.setHeartbeatBrokerInterval(500);
    p.setTransactionListener(new TransactionListener() {
      @Override
      public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        return LocalTransactionState.UNKNOW;
      }

      @Override
      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        checks.incrementAndGet();
        return LocalTransactionState.UNKNOW;
      }
    });
    p.start();
    p.sendMessageInTransaction(Rocket.message(topic, "T", "half"), null);
    s.await("five checks", () -> checks.get() >= 5);
    s.ok("transactionTimeOut and transactionCheckInterval");
    p.shutdown();
  }

  /** The broker's code, or 0. */
  static int refusal(Callable<?> request) throws Exception {
    try {
      request.call();
      return 0;
    } catch (MQBrokerException e) {
      return e.getResponseCode();
    }
  }

  /** What the command prints. */
  static String mqadmin(Scenario s, String line) {
    PrintStream usual = System.out;
    ByteArrayOutputStream printed = new ByteArrayOutputStream();
    System.setOut(new PrintStream(printed, true, StandardCharsets.UTF_8));
    try {
      MQAdminStartup.main0((line + " -n " + s.nameserver()).split(" "), null);
    } finally {
      System.setOut(usual);
    }
    return printed.toString(StandardCharsets.UTF_8);
  }
}
