package troika.cluster;

import java.lang.reflect.Field;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.consumer.PullAPIWrapper;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RemotingClient;
import org.apache.rocketmq.remoting.exception.RemotingException;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import troika.Timeouts;

/**
 * RocketMQ's clients at two masters with their slaves. They have their defaults, except for shorter intervals.
 *
 * <ul>
 *   <li>{@code start NAMESERVERS TOPIC} and {@code end} enclose the other steps, except {@code mqadmin WORDS}.
 *   <li>{@code send BROKER} sends to each queue of a broker, {@code spread} as often to queues of the client's choice,
 *       and {@code create TOPIC} to a new topic. They print each answer. {@code send-to ADDRESS} ignores the route.
 *   <li>{@code consume}, {@code suspend}, {@code resume}, {@code commit} and {@code stop} take a group. The last prints
 *       the messages that an earlier consumer of the group has had, too. {@code missing GROUP} prints those that none
 *       has had. {@code commit} does what the client's timer does only after 10 seconds.
 *   <li>{@code sources GROUP} prints the broker ids from which the group's consumer pulls the topic.
 * </ul>
 */
@SuppressWarnings("deprecation")
public final class MastersAndSlaves implements Steps.Step {
  private static final int QUEUES = 4;
  private static final int INTERVAL_MS = 300;
  private static final int SEND_MESSAGE = 10;

  /** A consumer group. Messages are numbers. */
  private static final class Group {
    final Set<Long> earlier = new TreeSet<>();
    final Set<Long> current = ConcurrentHashMap.newKeySet();
    DefaultMQPushConsumer consumer;
  }

  private interface Send {
    SendResult send(Message message)
        throws MQClientException, MQBrokerException, RemotingException, InterruptedException;
  }

  private final Map<String, Group> groups = new HashMap<>();
  /** The messages of the topic that were answered with any status. */
  private final Set<Long> stored = new TreeSet<>();
  private long sends;
  private int instances;
  private String nameservers;
  private String topic;
  private DefaultMQProducer producer;

  public static void main(String[] argv) {
    System.setProperty("rocketmq.client.rebalance.waitInterval", String.valueOf(INTERVAL_MS));
    Steps.serve(new MastersAndSlaves());
  }

  @Override
  public void run(String[] words) throws Exception {
    switch (words[0]) {
      case "mqadmin" -> Mqadmin.run(Arrays.copyOfRange(words, 1, words.length));
      case "start" -> start(words[1], words[2]);
      case "end" -> producer.shutdown();
      case "send" -> {
        for (int id = 0; id < QUEUES; id++) {
          MessageQueue queue = new MessageQueue(topic, words[1], id);
          send(topic, message -> producer.send(message, queue));
        }
      }
      case "spread" -> {
        for (int turn = 0; turn < 2 * QUEUES; turn++) send(topic, producer::send);
      }
      case "create" -> send(words[1], producer::send);
      case "send-to" -> sendTo(words[1]);
      case "consume" -> consume(words[1], groups.computeIfAbsent(words[1], name -> new Group()));
      case "suspend" -> groups.get(words[1]).consumer.suspend();
      case "resume" -> groups.get(words[1]).consumer.resume();
      case "commit" -> groups.get(words[1]).consumer.getDefaultMQPushConsumerImpl().persistConsumerOffset();
      case "stop" -> stop(groups.get(words[1]));
      case "missing" -> {
        Set<Long> missing = new TreeSet<>(stored);
        missing.removeAll(groups.get(words[1]).earlier);
        missing.removeAll(groups.get(words[1]).current);
        System.out.println(missing);
      }
      case "sources" -> sources(groups.get(words[1]).consumer);
      default -> throw new IllegalArgumentException(words[0]);
    }
  }

  private void start(String addresses, String name) throws MQClientException {
    Timeouts.expectFaults();
    nameservers = addresses;
    topic = name;
    stored.clear();
    producer = configured(new DefaultMQProducer("producers"));
    producer.start();
  }

  private <C extends ClientConfig> C configured(C client) {
    client.setNamesrvAddr(nameservers);
    client.setInstanceName("instance" + ++instances);
    client.setPollNameServerInterval(INTERVAL_MS);
    client.setHeartbeatBrokerInterval(INTERVAL_MS);
    return client;
  }

  private static Message message(String to, long number) {
    return new Message(to, Load.text(number).getBytes(StandardCharsets.UTF_8));
  }

  private void send(String to, Send how) throws InterruptedException {
    long number = ++sends;
    try {
      SendResult result = how.send(message(to, number));
      if (to.equals(topic)) stored.add(number);
      System.out.println(result.getMessageQueue().getBrokerName() + " " + result.getSendStatus());
    } catch (MQClientException | MQBrokerException | RemotingException e) {
      System.out.println(number + " failed: " + e.toString().lines().findFirst().orElse(""));
    }
  }

  private void sendTo(String address) throws InterruptedException {
    RemotingCommand request = RemotingCommand.createRequestCommand(SEND_MESSAGE, null);
    Map.of("producerGroup", "producers", "topic", topic, "defaultTopic", "TBW102", "defaultTopicQueueNums", "4",
        "queueId", "0", "sysFlag", "0", "bornTimestamp", "0", "flag", "0").forEach(request::addExtField);
    request.setBody(message(topic, 0).getBody());
    RemotingClient client =
        producer.getDefaultMQProducerImpl().getmQClientFactory().getMQClientAPIImpl().getRemotingClient();
    try {
      System.out.println("code " + client.invokeSync(address, request, Load.TIMEOUT_MS).getCode());
    } catch (RemotingException e) {
      System.out.println(e);
    }
  }

  private void consume(String name, Group group) throws MQClientException {
    group.consumer = configured(new DefaultMQPushConsumer(name));
    group.consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    group.consumer.subscribe(topic, "*");
    group.consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      messages.forEach(message -> group.current.add(Load.id(message.getBody())));
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    group.consumer.start();
  }

  private void sources(DefaultMQPushConsumer consumer) throws MQClientException, ReflectiveOperationException {
    Object inner = consumer.getDefaultMQPushConsumerImpl();
    Field field = inner.getClass().getDeclaredField("pullAPIWrapper");
    field.setAccessible(true);
    PullAPIWrapper pulls = (PullAPIWrapper) field.get(inner);
    Set<Long> ids = new TreeSet<>();
    consumer.fetchSubscribeMessageQueues(topic).forEach(queue -> ids.add(pulls.recalculatePullFromWhichNode(queue)));
    System.out.println(ids);
  }

  private static void stop(Group group) {
    group.consumer.shutdown();
    Set<Long> repeated = new TreeSet<>(group.current);
    repeated.retainAll(group.earlier);
    System.out.println(repeated);
    group.earlier.addAll(group.current);
    group.current.clear();
  }
}
