package troika.ends;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.constant.PermName;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.common.protocol.header.QueryConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.exception.RemotingException;
import troika.Scenario;

/** A producer and a consumer for topics with {@link #QUEUES} queues on one broker. */
@SuppressWarnings("deprecation")
final class RocketClient {
  static final int QUEUES = 4;
  private static final int TIMEOUT_MS = 30_000;

  private final Scenario s;
  private final String brokerName;
  private final String broker;
  private final DefaultMQProducer producer;
  private final DefaultMQPullConsumer consumer;
  private final Map<MessageQueue, Long> offsets = new HashMap<>();

  RocketClient(Scenario s, String name, String nameServer, String broker) throws Exception {
    this.s = s;
    this.broker = broker;
    brokerName = "broker-a";
    RPCHook keys = new AclClientRPCHook(new SessionCredentials(Servers.USER, Servers.PASSWORD));
    producer = new DefaultMQProducer("PG_" + name, keys);
    producer.setNamesrvAddr(nameServer);
    producer.setInstanceName(name);
    producer.start();
    consumer = new DefaultMQPullConsumer("CG_" + name, keys);
    consumer.setNamesrvAddr(nameServer);
    consumer.setInstanceName(name);
    consumer.start();
    awaitRoute("TBW102");
  }

  /** The same clients, for the queues of another broker. */
  RocketClient(RocketClient first, String brokerName, String broker) {
    s = first.s;
    this.brokerName = brokerName;
    this.broker = broker;
    producer = first.producer;
    consumer = first.consumer;
  }

  private MQClientAPIImpl api() {
    return producer.getDefaultMQProducerImpl().getmQClientFactory().getMQClientAPIImpl();
  }

  void create(String topic) throws Exception {
    update(topic, PermName.PERM_READ | PermName.PERM_WRITE);
    awaitRoute(topic);
  }

  void update(String topic, int permission) throws Exception {
    api().createTopic(broker, "TBW102", new TopicConfig(topic, QUEUES, QUEUES, permission), TIMEOUT_MS);
  }

  void configure(String key, String value) throws Exception {
    Properties settings = new Properties();
    settings.put(key, value);
    api().updateBrokerConfig(broker, settings, TIMEOUT_MS);
  }

  void awaitRoute(String topic) throws Exception {
    s.await("a route of " + topic, () -> {
      try {
        return producer.fetchPublishMessageQueues(topic).contains(queue(topic, 0));
      } catch (MQClientException e) {
        return false;
      }
    });
  }

  private MessageQueue queue(String topic, int id) {
    return new MessageQueue(topic, brokerName, id);
  }

  static Message message(String topic, String text) {
    return new Message(topic, "tag", text.getBytes(StandardCharsets.UTF_8));
  }

  static String text(Message message) {
    return new String(message.getBody(), StandardCharsets.UTF_8);
  }

  /** Returns its id. */
  String send(Message message, int queue) throws Exception {
    SendResult result = producer.send(message, queue(message.getTopic(), queue));
    s.equal(SendStatus.SEND_OK, result.getSendStatus(), "a send");
    return result.getMsgId();
  }

  /** The messages since the last call, queue by queue. */
  List<MessageExt> pull(String topic) throws Exception {
    List<MessageExt> found = new ArrayList<>();
    for (int id = 0; id < QUEUES; id++) {
      MessageQueue queue = queue(topic, id);
      PullResult result;
      do {
        result = consumer.pull(queue, "*", offsets.getOrDefault(queue, 0L), 32);
        if (result.getPullStatus() == PullStatus.FOUND) {
          found.addAll(result.getMsgFoundList());
          offsets.put(queue, result.getNextBeginOffset());
        }
      } while (result.getPullStatus() == PullStatus.FOUND);
    }
    return found;
  }

  /** Waits for so many messages. */
  List<MessageExt> receive(String topic, int count) throws Exception {
    awaitRoute(topic);
    List<MessageExt> found = new ArrayList<>();
    s.await(count + " messages in " + topic, () -> {
      found.addAll(pull(topic));
      return found.size() >= count;
    });
    s.equal(count, found.size(), "messages in " + topic);
    return found;
  }

  /** The sum of a group's offsets. */
  long committed(String topic, String group) throws Exception {
    long sum = 0;
    for (int id = 0; id < QUEUES; id++) {
      QueryConsumerOffsetRequestHeader header = new QueryConsumerOffsetRequestHeader();
      header.setTopic(topic);
      header.setConsumerGroup(group);
      header.setQueueId(id);
      try {
        sum += api().queryConsumerOffset(broker, header, TIMEOUT_MS);
      } catch (MQBrokerException e) {
        s.equal(22, e.getResponseCode(), "the code for a group without an offset");
      }
    }
    return sum;
  }

  /** After a restart of the broker. */
  void awaitBroker() throws Exception {
    s.await("the broker answers", () -> {
      try {
        return api().getBrokerRuntimeInfo(broker, TIMEOUT_MS) != null;
      } catch (RemotingException | MQBrokerException e) {
        return false;
      }
    });
  }

  /** Creates the topic. Each queue gets a part of the texts. */
  Place topic(String name) throws Exception {
    create(name);
    return new Place() {
      @Override
      public void send(List<String> texts) throws Exception {
        for (int id = 0; id < QUEUES; id++) {
          List<String> part = texts.subList(id * texts.size() / QUEUES, (id + 1) * texts.size() / QUEUES);
          List<Message> batch = part.stream().map(text -> message(name, text)).toList();
          s.equal(SendStatus.SEND_OK, producer.send(batch, queue(name, id)).getSendStatus(), "a batch");
        }
      }

      @Override
      public List<String> take() throws Exception {
        return pull(name).stream().map(RocketClient::text).toList();
      }
    };
  }
}
