package troika.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.stream.Collectors;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import troika.Timeouts;

/** A {@link Team} with RocketMQ's client. It signs its requests, and so enters the home of its user. */
public final class RocketTeam extends Team {
  private static final int SYSTEM_BUSY = 2;

  public static void main(String[] argv) {
    Timeouts.expectFaults();
    Steps.serve(new RocketTeam());
  }

  private AclClientRPCHook keys() {
    return new AclClientRPCHook(new SessionCredentials(user(), secret()));
  }

  private void configure(ClientConfig client, String instance) {
    client.setNamesrvAddr(hosts.stream().map(host -> host + ":9876").collect(Collectors.joining(";")));
    client.setInstanceName(instance);
    client.setPollNameServerInterval(1000);
  }

  @Override
  void startConsumer() throws Exception {
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(ORDERS, keys(), new AllocateMessageQueueAveragely());
    configure(consumer, "consumer");
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe(ORDERS, "*");
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      messages.forEach(message -> receive(message.getBody()));
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
  }

  @Override
  Producer connect() throws Exception {
    DefaultMQProducer producer = new DefaultMQProducer(ORDERS, keys());
    configure(producer, "producer");
    // The refusal of a second attempt would say nothing about the first.
    producer.setRetryTimesWhenSendAsyncFailed(0);
    producer.start();
    return new Producer((number, text) -> producer.send(new Message(ORDERS, text.getBytes(UTF_8)), new SendCallback() {
      @Override
      public void onSuccess(SendResult result) {
        answered(number, result.getSendStatus() == SendStatus.SEND_OK ? Answer.CONFIRMED : Answer.FAILED);
      }

      @Override
      public void onException(Throwable e) {
        boolean isBusy = e instanceof MQBrokerException refusal && refusal.getResponseCode() == SYSTEM_BUSY;
        answered(number, isBusy ? Answer.REFUSED : Answer.FAILED);
      }
    }), producer::shutdown);
  }
}
