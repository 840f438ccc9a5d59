import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.producer.Producer;

public final class Load5 extends Load {
  private static final ClientServiceProvider CLIENTS = ClientServiceProvider.loadService();

  private final String topic;
  private final Producer producer;

  public static void main(String[] words) throws Exception {
    new Load5(words[0], words[1]).run(words);
  }

  private Load5(String address, String topic) throws Exception {
    this.topic = topic;
    var broker = ClientConfiguration.newBuilder().setEndpoints(address).enableSsl(false).setRequestTimeout(Duration.ofSeconds(30)).build();
    producer = CLIENTS.newProducerBuilder().setClientConfiguration(broker).setTopics(topic).build();
    CLIENTS.newPushConsumerBuilder().setClientConfiguration(broker).setConsumerGroup(topic).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
        .setMessageListener(got -> {
          received.increment();
          return ConsumeResult.SUCCESS;
        }).build();
  }

  @Override
  void send(byte[] body) {
    producer.sendAsync(CLIENTS.newMessageBuilder().setTopic(topic).setBody(body).build()).whenComplete((receipt, error) -> answered(error == null));
  }
}
