package troika.rocketmq5;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.function.Consumer;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.AckResult;
import org.apache.rocketmq.client.consumer.PopResult;
import org.apache.rocketmq.client.impl.ClientRemotingProcessor;
import org.apache.rocketmq.client.impl.mqclient.MQClientAPIExt;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.protocol.header.AckMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.ChangeInvisibleTimeRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.ExtraInfoUtil;
import org.apache.rocketmq.remoting.protocol.header.PopMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.route.BrokerData;

/** POP with the requests of {@code MQClientAPIImpl}, as Apache's proxy sends them. It has one connection. */
final class PopClient implements AutoCloseable {
  final MQClientAPIExt api;
  final String group;
  final long timeoutMs;
  String brokerName;
  String address;

  PopClient(String nameservers, String group, long timeoutMs) {
    this.group = group;
    this.timeoutMs = timeoutMs;
    NettyClientConfig netty = new NettyClientConfig();
    netty.setClientWorkerThreads(1);
    netty.setConnectTimeoutMillis((int) timeoutMs);
    api = new MQClientAPIExt(new ClientConfig(), netty, new ClientRemotingProcessor(null), null);
    api.updateNameServerAddressList(nameservers);
    api.start();
  }

  /** Asks a name server for the broker. Call it first, and again after a failure. */
  PopClient locate() throws Exception {
    BrokerData broker = api.getTopicRouteInfoFromNameServer("TBW102", timeoutMs).getBrokerDatas().get(0);
    brokerName = broker.getBrokerName();
    address = broker.selectBrokerAddr();
    return this;
  }

  /** Without a change: up to 32 messages from any queue, invisible for ten minutes, without waiting. */
  PopResult popResult(String topic, Consumer<PopMessageRequestHeader> change) throws Exception {
    PopMessageRequestHeader header = new PopMessageRequestHeader();
    header.setConsumerGroup(group);
    header.setTopic(topic);
    header.setQueueId(-1);
    header.setMaxMsgNums(32);
    header.setInvisibleTime(600_000);
    change.accept(header);
    return api.popMessageAsync(address, brokerName, header, timeoutMs + header.getPollTime()).get();
  }

  List<MessageExt> pop(String topic, Consumer<PopMessageRequestHeader> change) throws Exception {
    List<MessageExt> found = popResult(topic, change).getMsgFoundList();
    return found == null ? List.of() : found;
  }

  AckResult ack(String topic, String handle) throws Exception {
    String[] parts = ExtraInfoUtil.split(handle);
    AckMessageRequestHeader header = new AckMessageRequestHeader();
    header.setConsumerGroup(group);
    header.setTopic(ExtraInfoUtil.getRealTopic(parts, topic, group));
    header.setQueueId(ExtraInfoUtil.getQueueId(parts));
    header.setOffset(ExtraInfoUtil.getQueueOffset(parts));
    header.setExtraInfo(handle);
    return api.ackMessageAsync(address, header, timeoutMs).get();
  }

  AckResult ackAll(String topic, List<MessageExt> messages) throws Exception {
    List<String> handles = messages.stream().map(PopClient::handle).toList();
    return api.batchAckMessageAsync(address, topic, group, handles, timeoutMs).get();
  }

  AckResult changeInvisibleTime(String topic, String handle, long ms) throws Exception {
    String[] parts = ExtraInfoUtil.split(handle);
    ChangeInvisibleTimeRequestHeader header = new ChangeInvisibleTimeRequestHeader();
    header.setConsumerGroup(group);
    header.setTopic(ExtraInfoUtil.getRealTopic(parts, topic, group));
    header.setQueueId(ExtraInfoUtil.getQueueId(parts));
    header.setOffset(ExtraInfoUtil.getQueueOffset(parts));
    header.setExtraInfo(handle);
    header.setInvisibleTime(ms);
    return api.changeInvisibleTimeAsync(address, brokerName, header, timeoutMs).get();
  }

  /** The number of messages after the group's offsets. */
  long lag(String topic) throws Exception {
    return api.getConsumeStats(address, group, topic, timeoutMs).computeTotalDiff();
  }

  static String handle(MessageExt message) {
    return message.getProperty(MessageConst.PROPERTY_POP_CK);
  }

  static String text(MessageExt message) {
    return new String(message.getBody(), StandardCharsets.UTF_8);
  }

  @Override
  public void close() {
    api.shutdown();
  }
}
