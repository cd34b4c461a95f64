package troika.rocketmq5;

import static java.nio.charset.StandardCharsets.UTF_8;
import static troika.Timeouts.ANSWER_MS;

import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import troika.Scenario;

/** Two teams use the same names of topics, groups and clients, over remoting and gRPC and with the admin client. */
public final class Teams {
  private static final String TOPIC = "orders";
  private static final String GROUP = "billing";

  private final Scenario s;
  private final String team;
  private final String user;
  private final String broker;
  private final DefaultMQAdminExt admin;
  private final Queue<String> consumed = new ConcurrentLinkedQueue<>();
  private final Queue<String> checked = new ConcurrentLinkedQueue<>();
  private TransactionMQProducer producer;
  private SimpleConsumer simple;
  private long offsetOfMessage;

  private Teams(Scenario s, String team, int queues) throws Exception {
    this.s = s;
    this.team = team;
    user = team + "-app";
    broker = s.host() + ":" + s.arg("remoting", "10911");
    admin = new DefaultMQAdminExt(keys(team));
    start(admin, "tool", admin::start);
    admin.createAndUpdateTopicConfig(broker, new TopicConfig(TOPIC, queues, queues, 6));
    admin.createUser(broker, user, "secret of " + user, "Normal");
    admin.createAcl(broker, "User:" + user, List.of("Topic:*", "Group:*"), List.of("Pub", "Sub"), List.of(), "Allow");
    s.equal(queues, admin.examineTopicRouteInfo(TOPIC).getQueueDatas().get(0).getReadQueueNums(), "queues of " + team);
  }

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Teams red = new Teams(s, "red", 2);
      Teams blue = new Teams(s, "blue", 3);
      s.ok("each team has its own topic, route and users");
      for (Teams one : List.of(red, blue)) {
        one.connect();
      }
      for (Teams one : List.of(red, blue)) {
        one.send();
      }
      for (Teams one : List.of(red, blue)) {
        one.receive();
        s.ok("team " + one.team + " gets only its own messages and checks, over remoting and gRPC");
      }
      red.inspect(blue);
      blue.inspect(red);
      s.ok("no tool shows the other team");
    });
  }

  private static RPCHook keys(String user) {
    return new AclClientRPCHook(new SessionCredentials(user, "secret of " + user));
  }

  private interface Start {
    void run() throws Exception;
  }

  /** Equal client ids share their keys within a process, so the library must forget the first team's instance. */
  private void start(ClientConfig client, String instance, Start start) throws Exception {
    client.setNamesrvAddr(s.nameserver());
    client.setInstanceName(instance);
    start.run();
    MQClientManager.getInstance().removeClientFactory(client.buildMQClientId());
  }

  private ClientConfiguration grpc() {
    return Grpc.configuration(s)
        .setCredentialProvider(new StaticSessionCredentialsProvider(user, "secret of " + user))
        .build();
  }

  /** An orderly consumer needs the locks of its queues. */
  private void connect() throws Exception {
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(GROUP, keys(user), new AllocateMessageQueueAveragely());
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe(TOPIC, "*");
    consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
      messages.forEach(message -> consumed.add(new String(message.getBody(), UTF_8)));
      return ConsumeOrderlyStatus.SUCCESS;
    });
    start(consumer, "consumer", consumer::start);
    simple = Grpc.simple(grpc(), TOPIC, FilterExpression.SUB_ALL);
    producer = new TransactionMQProducer("shop", keys(user));
    producer.setSendMsgTimeout((int) ANSWER_MS);
    producer.setHeartbeatBrokerInterval(1000);
    producer.setTransactionListener(new TransactionListener() {
      @Override
      public LocalTransactionState executeLocalTransaction(Message message, Object decision) {
        return (LocalTransactionState) decision;
      }

      @Override
      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        checked.add(new String(message.getBody(), UTF_8));
        return LocalTransactionState.COMMIT_MESSAGE;
      }
    });
    start(producer, "producer", producer::start);
  }

  private Message message(String text) {
    return new Message(TOPIC, "", "key", (team + " " + text).getBytes(UTF_8));
  }

  private void send() throws Exception {
    offsetOfMessage = MessageDecoder.decodeMessageId(producer.send(message("plain")).getOffsetMsgId()).getOffset();
    producer.sendMessageInTransaction(message("committed"), LocalTransactionState.COMMIT_MESSAGE);
    producer.sendMessageInTransaction(message("checked"), LocalTransactionState.UNKNOW);
    Message delayed = message("delayed");
    delayed.setDelayTimeLevel(1);
    producer.send(delayed);
    try (Producer other = Grpc.CLIENTS.newProducerBuilder().setClientConfiguration(grpc()).build()) {
      other.send(Grpc.message(TOPIC, team + " over gRPC").build());
    }
  }

  private void receive() throws Exception {
    List<String> wanted = List.of("checked", "committed", "delayed", "over gRPC", "plain").stream()
        .map(text -> team + " " + text)
        .toList();
    s.await("the messages of " + team, () -> consumed.size() >= wanted.size());
    s.equal(wanted, consumed.stream().sorted().toList(), "messages over remoting");
    s.check(checked.contains(team + " checked"), "the producer is checked");
    s.check(wanted.containsAll(checked), "only for its own messages: " + checked);
    List<String> popped = new ArrayList<>();
    s.await("the messages of " + team + " over gRPC", () -> {
      for (MessageView message : simple.receive(16, Grpc.LONG)) {
        popped.add(Grpc.text(message));
        simple.ack(message);
      }
      return popped.size() >= wanted.size();
    });
    s.equal(wanted, popped.stream().sorted().toList(), "messages over gRPC");
  }

  private void inspect(Teams other) throws Exception {
    s.equal(1, admin.examineConsumerConnectionInfo(GROUP).getConnectionSet().size(), "consumers");
    s.equal(1, admin.examineProducerConnectionInfo("shop", TOPIC).getConnectionSet().size(), "producers");
    Set<String> users = new TreeSet<>();
    admin.listUser(broker, "").forEach(known -> users.add(known.getUsername()));
    s.equal(Set.of(team, user), users, "users");
    Set<String> owners = new TreeSet<>();
    for (MessageExt found : admin.queryMessage(TOPIC, "key", 32, 0, Long.MAX_VALUE).getMessageList()) {
      owners.add(new String(found.getBody(), UTF_8).split(" ")[0]);
    }
    s.equal(Set.of(team), owners, "messages by key");
    s.equal(team + " plain", view(offsetOfMessage), "its own message by id");
    s.equal("code 16", view(other.offsetOfMessage), "the other team's message by id");
  }

  private String view(long offset) throws Exception {
    var api = producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl();
    try {
      return new String(api.viewMessage(broker, TOPIC, offset, ANSWER_MS).getBody(), UTF_8);
    } catch (MQBrokerException refused) {
      return "code " + refused.getResponseCode();
    }
  }
}
