package troika.rocketmq;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.admin.api.MessageTrack;
import org.apache.rocketmq.tools.admin.api.TrackType;
import troika.Scenario;

/**
 * What Apache's dashboard and exporter ask, by the same methods of the admin client: the dashboard uses that of 5.3,
 * the exporter that of 4.9.
 */
public final class Dashboard {
  static final int MESSAGES = 10;

  public static void main(String[] argv) {
    Scenario.run(argv, Dashboard::body);
  }

  static void body(Scenario s) throws Exception {
    String topic = s.name("DashboardTest");
    String group = s.name("CG_dashboard");
    DefaultMQProducer p = Rocket.producer(s, "PG_dashboard");
    DefaultMQPushConsumer c = Rocket.consumer(s, "CG_dashboard", "one");
    c.subscribe(topic, "*");
    Queue<MessageExt> seen = Rocket.collect(c);
    SendResult last = null;
    for (int i = 0; i < MESSAGES; i++) last = p.send(Rocket.message(topic, "T", "m" + i));
    c.start();
    s.await("all messages", () -> seen.size() == MESSAGES);

    DefaultMQAdminExt admin = new DefaultMQAdminExt();
    admin.setNamesrvAddr(s.nameserver());
    admin.start();
    String broker = p.getDefaultMQProducerImpl().getmQClientFactory().findBrokerAddressInPublish("broker-a");
    cluster(s, admin, broker);
    counts(s, admin, broker, topic, group);
    topics(s, admin, broker, topic, group);
    groups(s, admin, broker, topic, group, c.buildMQClientId());
    messages(s, admin, topic, group, c.buildMQClientId(), last);
    changes(s, admin, broker, topic, group);
    c.shutdown();
    removal(s, admin, broker, topic, group);
    admin.shutdown();
    p.shutdown();
  }

  static void cluster(Scenario s, DefaultMQAdminExt admin, String broker) throws Exception {
    Map<?, ?> brokers = (Map<?, ?>) ask(ask(admin, "examineBrokerClusterInfo"), "getBrokerAddrTable");
    s.equal(Set.of("broker-a"), brokers.keySet(), "brokers");
    Map<?, ?> runtime = (Map<?, ?>) ask(ask(admin, "fetchBrokerRuntimeStats", broker), "getTable");
    // Without one of these the exporter has no metrics of the broker.
    for (String name : List.of("getTotalTps", "commitLogDirCapacity", "putMessageDistributeTime")) {
      s.check(runtime.containsKey(name), name + " in " + runtime);
    }
    Properties settings = admin.getBrokerConfig(broker);
    s.equal("broker-a", settings.getProperty("brokerName"), "name in the settings " + settings);
    s.ok("the cluster, its runtime figures and settings");
  }

  static void counts(Scenario s, DefaultMQAdminExt admin, String broker, String topic, String group) throws Exception {
    String both = topic + "@" + group;
    s.equal((long) MESSAGES, ask(day(admin, broker, "TOPIC_PUT_NUMS", topic), "getSum"), "sent messages");
    s.equal((long) MESSAGES, ask(day(admin, broker, "GROUP_GET_NUMS", both), "getSum"), "pulled messages");
    for (String[] named : new String[][] {
      {"TOPIC_PUT_SIZE", topic},
      {"GROUP_GET_SIZE", both},
      {"BROKER_PUT_NUMS", "DefaultCluster"},
      {"BROKER_GET_NUMS", "DefaultCluster"},
    }) {
      double rate = (Double) ask(day(admin, broker, named[0], named[1]), "getTps");
      s.check(rate > 0, named[0] + " per second: " + rate);
    }
    s.ok("message counts");
  }

  /** A statistic of the last day. */
  static Object day(DefaultMQAdminExt admin, String broker, String name, String key) throws Exception {
    return ask(ask(admin, "viewBrokerStatsData", broker, name, key), "getStatsDay");
  }

  static void topics(Scenario s, DefaultMQAdminExt admin, String broker, String topic, String group) throws Exception {
    Map<?, ?> queues = (Map<?, ?>) ask(ask(admin, "examineTopicStats", topic), "getOffsetTable");
    long end = 0;
    for (Object queue : queues.values()) end += (Long) ask(queue, "getMaxOffset");
    s.equal((long) MESSAGES, end, "messages in all queues");
    Map<?, ?> settings = topicSettings(admin, broker);
    s.check(settings.containsKey(topic), "configuration of " + topic + " in " + settings.keySet());
    s.await("the consumer group of the topic", () ->
        ask(ask(admin, "queryTopicConsumeByWho", topic), "getGroupList").equals(Set.of(group)));
    s.ok("topics");
  }

  static void groups(
      Scenario s, DefaultMQAdminExt admin, String broker, String topic, String group, String client) throws Exception {
    s.check(groupSettings(admin, broker).containsKey(group), "configuration of " + group);
    Collection<?> members = (Collection<?>) ask(ask(admin, "examineConsumerConnectionInfo", group), "getConnectionSet");
    s.equal(1, members.size(), "members");
    s.await("no lag", () -> ask(ask(admin, "examineConsumeStats", group, topic), "computeTotalDiff").equals(0L));
    Map<?, ?> queues = (Map<?, ?>) ask(ask(admin, "getConsumerRunningInfo", group, client, false), "getMqTable");
    s.check(!queues.isEmpty(), "queues of the member");
    // A producer is known from its first heartbeat, a second after its start or half a minute later.
    s.await("the producer group", () ->
        ((Map<?, ?>) ask(ask(admin, "getAllProducerInfo", broker), "getData")).containsKey(s.name("PG_dashboard")));
    s.ok("groups");
  }

  static void messages(
      Scenario s, DefaultMQAdminExt admin, String topic, String group, String client, SendResult sent)
      throws Exception {
    MessageExt found = admin.viewMessage(topic, sent.getOffsetMsgId());
    s.equal("m" + (MESSAGES - 1), Rocket.text(found), "body");
    List<MessageTrack> tracks = admin.messageTrackDetail(found);
    s.equal(1, tracks.size(), "groups that can have consumed the message");
    s.equal(TrackType.CONSUMED, tracks.get(0).getTrackType(), "what " + group + " did with it");
    Object consumed = ask(admin, "consumeMessageDirectly", group, client, topic, sent.getOffsetMsgId());
    s.equal("CR_SUCCESS", ask(consumed, "getConsumeResult").toString(), "result of the consumer");
    s.ok("messages");
  }

  /** What the dashboard creates and changes, and how it shows the result. */
  static void changes(Scenario s, DefaultMQAdminExt admin, String broker, String topic, String group) throws Exception {
    String other = topic + "_other";
    Object created = topicSettings(admin, broker).get(topic);
    ask(created, "setTopicName", other);
    ask(created, "setReadQueueNums", 3);
    ask(created, "setWriteQueueNums", 3);
    ask(admin, "createAndUpdateTopicConfig", broker, created);
    s.equal(3, ask(topicSettings(admin, broker).get(other), "getReadQueueNums"), "queues of the new topic");
    List<?> route = (List<?>) ask(ask(admin, "examineTopicRouteInfo", other), "getQueueDatas");
    s.equal(3, ask(route.get(0), "getWriteQueueNums"), "queues in its route");
    Object changed = groupSettings(admin, broker).get(group);
    ask(changed, "setRetryMaxTimes", 3);
    ask(admin, "createAndUpdateSubscriptionGroupConfig", broker, changed);
    s.equal(3, ask(groupSettings(admin, broker).get(group), "getRetryMaxTimes"), "retries of the group");
    Object producers = ask(admin, "examineProducerConnectionInfo", s.name("PG_dashboard"), topic);
    s.equal(1, ((Collection<?>) ask(producers, "getConnectionSet")).size(), "producers");
    Map<?, ?> moved = (Map<?, ?>) ask(admin, "resetOffsetByTimestamp", topic, group, 0L, true);
    s.check(!moved.isEmpty(), "queues whose offset is reset");
    ask(admin, "deleteTopicInBroker", Set.of(broker), other);
    ask(admin, "deleteTopicInNameServer", Set.of(s.nameserver()), "DefaultCluster", other);
    s.ok("changes");
  }

  static Map<?, ?> topicSettings(DefaultMQAdminExt admin, String broker) throws Exception {
    return (Map<?, ?>) ask(ask(admin, "getAllTopicConfig", broker, 10_000L), "getTopicConfigTable");
  }

  static Map<?, ?> groupSettings(DefaultMQAdminExt admin, String broker) throws Exception {
    return (Map<?, ?>) ask(ask(admin, "getAllSubscriptionGroup", broker, 10_000L), "getSubscriptionGroupTable");
  }

  /** As the dashboard deletes a group, with its topics for retries and dead letters. */
  static void removal(Scenario s, DefaultMQAdminExt admin, String broker, String topic, String group) throws Exception {
    admin.deleteSubscriptionGroup(broker, group, true);
    for (String name : List.of("%RETRY%" + group, "%DLQ%" + group, topic)) {
      admin.deleteTopicInBroker(Set.of(broker), name);
    }
    s.check(!groupSettings(admin, broker).containsKey(group), "the group is deleted");
    Collection<?> topics = (Collection<?>) ask(ask(admin, "fetchAllTopicList"), "getTopicList");
    s.check(!topics.contains(topic) && !topics.contains("%RETRY%" + group), "the topics are deleted: " + topics);
    s.ok("deleted");
  }

  /**
   * Calls the method with this name and number of arguments. Its types have other packages in 4.9 than in 5.3, so it
   * cannot be called directly.
   */
  static Object ask(Object target, String name, Object... arguments) throws Exception {
    for (Method method : target.getClass().getMethods()) {
      if (method.getName().equals(name) && method.getParameterCount() == arguments.length) {
        try {
          return method.invoke(target, arguments);
        } catch (InvocationTargetException e) {
          throw e.getCause() instanceof Exception cause ? cause : e;
        }
      }
    }
    throw new NoSuchMethodException(target.getClass() + "." + name);
  }
}
