package troika.rocketmq;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RemotingClient;
import org.apache.rocketmq.remoting.exception.RemotingException;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import troika.Scenario;

/**
 * Several brokers serve one topic. Each is killed in turn while a producer and a consumer run, and no confirmed
 * message is missing.
 *
 * <p>It starts two Troikas, of which the first is the name server. With {@code apache=JARS} it also starts Apache's
 * broker, and a name server of its own: {@code names=apache} or {@code names=troika}.
 */
public final class SeveralBrokers {
  private static final String TOPIC = "Spread";
  private static final int NAME_SERVER_PORT = 7876;
  private static final String NAME_SERVER = BrokerProcess.HOST + ":" + NAME_SERVER_PORT;
  /** So many topics are registered in the compressed form. */
  private static final int MANY_TOPICS = 2_001;

  private final Scenario s;
  private final List<BrokerProcess> brokers = new ArrayList<>();
  private final List<BrokerProcess> all = new ArrayList<>();
  /** The broker of each confirmed message. */
  private final Map<String, String> confirmed = new ConcurrentHashMap<>();
  private final DefaultMQProducer producer = new DefaultMQProducer("PG_spread");
  private int sent;
  private Exception lastFailure;

  private SeveralBrokers(Scenario s) {
    this.s = s;
  }

  public static void main(String[] argv) {
    System.setProperty("rocketmq.client.rebalance.waitInterval", "500");
    Scenario.run(argv, s -> new SeveralBrokers(s).run());
  }

  private void run() throws Exception {
    try {
      startServers();
      killInTurn();
      changeTopics();
    } catch (Exception | AssertionError e) {
      for (BrokerProcess server : all) {
        List<String> lines = server.output().lines().toList();
        lines.stream().skip(Math.max(0, lines.size() - 10)).forEach(it -> System.out.println(server.name + ": " + it));
      }
      System.out.println("the last send that failed: " + lastFailure);
      throw e;
    } finally {
      for (BrokerProcess server : all) {
        server.kill();
      }
    }
  }

  private void startServers() throws Exception {
    String allows = "rocketmq.allowed_brokers = [\"127.0.0.0/8\"]\n";
    String registers = "rocketmq.name_servers = [\"" + NAME_SERVER + "\"]\n";
    boolean hasApache = !s.arg("apache", "").isEmpty();
    brokers.add(hasApache
        ? BrokerProcess.troika(s, "one", 7911, 0, registers)
        : BrokerProcess.troika(s, "one", 7911, NAME_SERVER_PORT, allows + registers));
    brokers.add(BrokerProcess.troika(s, "two", 7931, 0, registers));
    if (hasApache) {
      all.add(s.arg("names").equals("apache")
          ? BrokerProcess.apache(s, "names", NAME_SERVER_PORT, "namesrv.NamesrvStartup", "")
          : BrokerProcess.troika(s, "names", 0, NAME_SERVER_PORT, allows + "rocketmq.name_server_only = true"));
      brokers.add(BrokerProcess.apache(s, "three", 7951, "broker.BrokerStartup", """
          brokerName=three
          brokerIP1=%s
          namesrvAddr=%s
          flushDiskType=SYNC_FLUSH
          compressedRegister=%s
          mappedFileSizeCommitLog=33554432
          maxHashSlotNum=10000
          maxIndexNum=100000
          diskMaxUsedSpaceRatio=95
          diskSpaceWarningLevelRatio=99
          """.formatted(BrokerProcess.HOST, NAME_SERVER, s.arg("compressed", "false"))));
    }
    all.addAll(brokers);
    for (BrokerProcess server : all) {
      server.start(s);
    }
    producer.setNamesrvAddr(NAME_SERVER);
    producer.setPollNameServerInterval(500);
    producer.start();
    awaitRoute("TBW102", brokers);
    s.ok("all brokers have registered");
  }

  private void killInTurn() throws Exception {
    for (BrokerProcess broker : brokers) {
      create(broker, TOPIC);
    }
    awaitRoute(TOPIC, brokers);
    for (BrokerProcess broker : brokers) {
      sendTo(broker);
    }
    s.ok("the producer sends to all brokers");
    DefaultMQPushConsumer consumer = Rocket.consumer(s, "CG_spread", "one");
    consumer.setNamesrvAddr(NAME_SERVER);
    consumer.setHeartbeatBrokerInterval(1000);
    consumer.subscribe(TOPIC, "*");
    Queue<MessageExt> seen = Rocket.collect(consumer);
    consumer.start();
    s.await("the first messages", () -> Set.copyOf(Rocket.sortedTexts(seen)).containsAll(confirmed.keySet()));

    for (BrokerProcess broker : brokers) {
      // With its unread messages.
      consumer.suspend();
      sendTo(broker);
      broker.kill();
      consumer.resume();
      for (BrokerProcess other : without(broker)) {
        sendTo(other);
      }
      if (broker != all.get(0)) {
        awaitRoute(TOPIC, without(broker));
      }
      broker.start(s);
      awaitRoute(TOPIC, brokers);
      sendTo(broker);
      s.ok("sends go on while " + broker.name + " is killed, and it returns");
    }
    s.await("all confirmed messages", () -> Set.copyOf(Rocket.sortedTexts(seen)).containsAll(confirmed.keySet()));
    s.ok("none of " + confirmed.size() + " confirmed messages is missing");
    consumer.shutdown();

    String everything = "{\"topic\":\"" + TOPIC + "\",\"consumerGroup\":\"CG_all\",\"clientId\":\"c\","
        + "\"strategyName\":\"AVG\",\"messageModel\":\"BROADCASTING\"}";
    for (BrokerProcess troika : brokers.subList(0, 2)) {
      s.await("all queues in an assignment", () ->
          ask(troika.address(), 400, Map.of(), everything).split("brokerName").length - 1 == 4 * brokers.size());
    }
    s.ok("assignments have the queues of all brokers");
  }

  private void changeTopics() throws Exception {
    BrokerProcess two = brokers.get(1);
    int count = s.arg("apache", "").isEmpty() ? 1 : MANY_TOPICS;
    for (int i = 0; i < count; i++) {
      create(two, "Own" + i);
      if (i % 500 == 499) {
        s.ok(i + 1 + " more topics");
      }
    }
    String last = "Own" + (count - 1);
    awaitRoute(last, List.of(two));
    ask(two.address(), 215, Map.of("topic", last), "");
    awaitRoute(last, List.of());
    ask(two.address(), 215, Map.of("topic", TOPIC), "");
    awaitRoute(TOPIC, without(two));
    awaitRoute("TBW102", brokers);
    s.ok("new topics appear, and deleted ones vanish for their broker alone");
    two.stop();
    awaitRoute("TBW102", without(two));
    s.check(!two.output().contains("does not list it"), "no false alarm");
    s.ok("a broker that stops leaves the routes");
  }

  private void create(BrokerProcess broker, String topic) throws Exception {
    ask(broker.address(), 17, Map.of("topic", topic, "defaultTopic", "TBW102", "readQueueNums", "4",
        "writeQueueNums", "4", "perm", "6", "topicFilterType", "SINGLE_TAG", "order", "false"), "");
  }

  private List<BrokerProcess> without(BrokerProcess broker) {
    return brokers.stream().filter(other -> other != broker).toList();
  }

  private static Set<String> names(List<BrokerProcess> some) {
    return new TreeSet<>(some.stream().map(it -> it.name).toList());
  }

  private void awaitRoute(String topic, List<BrokerProcess> expected) throws Exception {
    s.await(names(expected) + " in the route of " + topic, () -> {
      try {
        String route = ask(NAME_SERVER, 105, Map.of("topic", topic), "");
        return brokers.stream().filter(it -> route.contains(it.address())).toList().equals(expected);
      } catch (RemotingException e) {
        return false;
      }
    });
  }

  /** Sends until this broker has confirmed some more messages. */
  private void sendTo(BrokerProcess broker) throws Exception {
    long wanted = confirmedBy(broker) + 10;
    s.await("messages on " + broker.name, () -> send() && confirmedBy(broker) >= wanted);
  }

  private long confirmedBy(BrokerProcess broker) {
    return confirmed.values().stream().filter(broker.name::equals).count();
  }

  private boolean send() throws InterruptedException {
    String text = "m" + sent++;
    try {
      SendResult result = producer.send(Rocket.message(TOPIC, "T", text));
      if (result.getSendStatus() == SendStatus.SEND_OK) {
        confirmed.put(text, result.getMessageQueue().getBrokerName());
      }
      return true;
    } catch (MQClientException | MQBrokerException | RemotingException e) {
      lastFailure = e;
      return false;
    }
  }

  /** The body of the answer; empty for an unknown topic. */
  private String ask(String address, int code, Map<String, String> fields, String body) throws Exception {
    RemotingClient client =
        producer.getDefaultMQProducerImpl().getmQClientFactory().getMQClientAPIImpl().getRemotingClient();
    RemotingCommand request = RemotingCommand.createRequestCommand(code, null);
    fields.forEach(request::addExtField);
    request.setBody(body.getBytes(StandardCharsets.UTF_8));
    RemotingCommand answer = client.invokeSync(address, request, 30_000);
    s.check(answer.getCode() == 0 || answer.getCode() == 17, "the answer to " + code + ": " + answer.getRemark());
    return answer.getBody() == null ? "" : new String(answer.getBody(), StandardCharsets.UTF_8);
  }
}
