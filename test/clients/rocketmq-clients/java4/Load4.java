import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

public final class Load4 extends Load implements SendCallback {
  private final String topic;
  private final DefaultMQProducer producer;

  public static void main(String[] words) throws Exception {
    new Load4(words[0], words[1]).run(words);
  }

  private Load4(String nameServer, String topic) throws Exception {
    this.topic = topic;
    producer = new DefaultMQProducer(topic);
    producer.setNamesrvAddr(nameServer);
    producer.setSendMsgTimeout(30_000);
    producer.start();
    var consumer = new DefaultMQPushConsumer(topic);
    consumer.setNamesrvAddr(nameServer);
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.setConsumeMessageBatchMaxSize(32);
    consumer.subscribe(topic, "*");
    consumer.registerMessageListener((MessageListenerConcurrently) (got, context) -> {
      received.add(got.size());
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
  }

  @Override
  void send(byte[] body) throws Exception {
    producer.send(new Message(topic, body), this);
  }

  @Override
  public void onSuccess(SendResult result) {
    answered(result.getSendStatus() == SendStatus.SEND_OK);
  }

  @Override
  public void onException(Throwable error) {
    answered(false);
  }
}
