package troika.rocketmq;

import org.apache.rocketmq.client.producer.DefaultMQProducer;
import troika.Scenario;

/** The commands of {@link Mqadmin} that store settings, and what is left of them after a crash. */
final class MqadminSettings {
  private final Mqadmin run;
  private final Scenario s;
  private final MqadminTool tool;
  private final String topic;

  MqadminSettings(Mqadmin run) {
    this.run = run;
    s = run.s;
    tool = run.tool;
    topic = run.topic;
  }

  void all() throws Exception {
    refused();
    tool.expect("updateKvConfig -s shop -k colour -v red", "success");
    tool.expect("updateOrderConf -m put -v broker-a:1 -t " + topic, "update orderConf success");
    tool.expect("updateNamesrvConfig -k orderMessageEnable -v true", "update name server config success");
    set("maxMessageSize", "2000");
    set("fileReservedTime", "99");
    set("messageDelayLevel", "1s~2m");
    set("brokerPermission", "4");
    run.awaitPermission(4);
    set("brokerPermission", "6");
    run.awaitPermission(6);
    if (run.isFifth) s.equal(false, isReadable(false), "readable");
    effects();
    tool.expect("updateTopic -p 4 -t " + topic + "read" + Mqadmin.CLUSTER, "success");
    permission(topic + "read");
    tool.expect("wipeWritePerm -b broker-a", "wipe write perm of broker.* OK, [1-9]");
    run.awaitPermission(4);
    s.ok("settings");

    s.killServer();
    run.differs("wipeWritePerm after a restart", "4", permission(topic));
    if (tool.has("addWritePerm")) {
      tool.expect("addWritePerm -b broker-a", "add write perm of broker.* OK, [1-9]");
      run.differs("a read-only topic after addWritePerm", "4", permission(topic + "read"));
    } else {
      set("brokerPermission", "6");
    }
    run.awaitPermission(6);
    effects();
    tool.expect("getBrokerConfig -b " + run.broker, "fileReservedTime *= *99");
    s.ok("settings after a restart");

    tool.expect("deleteKvConfig -s shop -k colour", "success");
    s.check(failure(() -> run.admin.getKVConfig("shop", "colour") != null).contains("CODE: 22"), "the entry is gone");
    tool.expect("updateOrderConf -m delete -t " + topic, "delete orderConf success");
    s.check(!tool.run("topicRoute -t " + topic).contains("orderTopicConf"), "the order is gone");
    tool.expect("updateNamesrvConfig -k orderMessageEnable -v false", "success");
    set("maxMessageSize", "4194304");
    set("fileReservedTime", "72");
    tool.expect("getBrokerConfig -b " + run.broker, "maxMessageSize *= *4194304");
    s.ok("settings undone");
  }

  /** What the route of a topic shows, as soon as there is one. */
  private String permission(String name) throws Exception {
    String field = "\"perm\":(.)";
    return Mqadmin.find(tool.await("topicRoute -t " + name, field), field);
  }

  private void set(String key, String value) throws Exception {
    tool.expect("updateBrokerConfig -k " + key + " -v " + value + " -b " + run.broker, "update broker config success");
  }

  private void refused() throws Exception {
    String text = tool.run("updateBrokerConfig -k noSuchKey -v 1 -b " + run.broker);
    run.differs("an unknown setting", "named", text.contains("cannot change noSuchKey") ? "named" : "ignored");
    text = tool.run("updateOrderConf -m put -v nonsense -t " + topic + "odd");
    run.differs("a malformed order", "refused", text.contains("update orderConf success") ? "stored" : "refused");
  }

  private Object isReadable(Boolean wanted) throws Exception {
    Object answer = Dashboard.ask(run.admin, "updateAndGetGroupReadForbidden", run.broker, run.group, topic, wanted);
    return Dashboard.ask(answer, "getReadable");
  }

  private static String failure(Scenario.Condition work) {
    try {
      return "none: " + work.holds();
    } catch (Exception e) {
      return e.toString();
    }
  }

  private void effects() throws Exception {
    s.await("the entry", () -> failure(() -> run.admin.getKVConfig("shop", "colour").equals("red"))
        .equals("none: true"));
    tool.expect("updateOrderConf -m get -t " + topic, "orderConf=\\[broker-a:1\\]");
    tool.expect("getNamesrvConfig", "orderMessageEnable *= *true");
    tool.expect("getBrokerConfig -b " + run.broker, "maxMessageSize *= *2000\\b", "messageDelayLevel *= *1s 2m");
    tool.expect("topicRoute -t " + topic, "\"orderTopicConf\":\"broker-a:1\"");
    if (run.isFifth) s.equal(false, isReadable(null), "readable");
    DefaultMQProducer producer = Rocket.producer(s, "PG_limited");
    s.equal(1, producer.fetchPublishMessageQueues(topic).size(), "queues in the order of the topic");
    String refusal = failure(() -> producer.send(Rocket.message(topic, "T", "x".repeat(3000))) != null);
    s.check(refusal.contains("CODE: 13"), "a large message: " + refusal);
    producer.shutdown();
  }
}
