import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/** The client of RocketMQ 5, as its manual uses it. */
public final class Java5 extends Scenarios {
  private static final ClientServiceProvider CLIENTS = ClientServiceProvider.loadService();
  private static final FilterExpression ALL = FilterExpression.SUB_ALL;
  private static final Duration LONG = Duration.ofMinutes(5);

  private final ClientConfiguration broker;
  private Producer producer;

  public static void main(String[] words) throws Exception {
    run(words, name -> new Java5(name, words[0]));
  }

  private Java5(String name, String address) {
    super(name);
    broker = ClientConfiguration.newBuilder().setEndpoints(address).enableSsl(false).setRequestTimeout(Duration.ofSeconds(60))
        .setCredentialProvider(new StaticSessionCredentialsProvider("app", "a secret")).build();
  }

  @Override
  public String call() throws Exception {
    producer = CLIENTS.newProducerBuilder().setClientConfiguration(broker).setTopics(name)
        .setTransactionChecker(half -> text(half).equals("checked") ? TransactionResolution.COMMIT : TransactionResolution.ROLLBACK).build();
    return switch (scenario) {
      case "fields" -> fields();
      case "invisible" -> invisible();
      case "tags" -> filtered(new FilterExpression("red || blue"));
      case "sql" -> filtered(new FilterExpression("size > 1 AND TAGS <> 'blue'", FilterExpressionType.SQL92));
      case "dead" -> dead();
      case "fifo" -> fifo();
      case "delay" -> delay();
      case "transactions" -> transactions();
      default -> throw new IllegalArgumentException(scenario);
    };
  }

  private String fields() throws Exception {
    var sent = producer.sendAsync(message("gr\u00fc\u00dfe").setTag("new").setKeys("k1", "k2").addProperty("region", "eu").build()).get();
    var consumer = simple();
    var got = next(consumer);
    consumer.ack(got);
    return String.join(" ", text(got), got.getTag().orElse(""), String.join("+", new TreeSet<>(got.getKeys())), got.getProperties().get("region"),
        got.getMessageId().equals(sent.getMessageId()) ? "same id" : "another id");
  }

  private String invisible() throws Exception {
    producer.send(message("job").build());
    var consumer = simple();
    var first = next(consumer);
    consumer.changeInvisibleDuration(first, Duration.ofSeconds(1));
    var second = next(consumer);
    consumer.ack(second);
    return text(first) + " " + first.getDeliveryAttempt() + ", " + text(second) + " " + second.getDeliveryAttempt();
  }

  private String filtered(FilterExpression filter) throws Exception {
    var colours = List.of("red", "green", "blue", "black");
    for (var colour : colours) producer.send(message(colour).setTag(colour).addProperty("size", "" + (colours.indexOf(colour) + 1)).build());
    listen(name, filter, got -> note(text(got)));
    return sorted(2);
  }

  private String dead() throws Exception {
    for (var body : List.of("hard", "poison")) producer.send(message(body).build());
    listen(name, ALL, got -> {
      note(text(got) + " " + got.getDeliveryAttempt());
      return text(got).equals("hard") && got.getDeliveryAttempt() > 1 ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE;
    });
    listen("%DLQ%" + name, ALL, got -> note(text(got) + " dead"));
    return sorted(5);
  }

  private String fifo() throws Exception {
    for (int at = 1; at <= 4; at++) for (var group : List.of("a", "b")) producer.send(message(group + at).setMessageGroup(group).build());
    var hasFailed = new AtomicBoolean();
    listen(name, ALL, got -> text(got).equals("a2") && !hasFailed.getAndSet(true) ? ConsumeResult.FAILURE : note(text(got)));
    return byLetter(8);
  }

  private String delay() throws Exception {
    listen(name, ALL, got -> note(System.currentTimeMillis() < Long.parseLong(text(got)) ? "early" : "not early"));
    // Apache's timer counts in whole seconds, and rounds down
    long due = System.currentTimeMillis() + 3000;
    producer.send(message("" + (due - 1000)).setDeliveryTimestamp(due).build());
    return sorted(1);
  }

  private String transactions() throws Exception {
    listen(name, ALL, got -> note(text(got)));
    for (var body : List.of("undone", "refused", "committed", "checked")) {
      var transaction = producer.beginTransaction();
      producer.send(message(body).build(), transaction);
      if (body.equals("committed")) transaction.commit();
      if (body.equals("undone")) transaction.rollback();
    }
    return String.join(", ", new TreeSet<>(hear(2)));
  }

  private SimpleConsumer simple() throws Exception {
    return CLIENTS.newSimpleConsumerBuilder().setClientConfiguration(broker).setConsumerGroup(name).setAwaitDuration(Duration.ofSeconds(1))
        .setSubscriptionExpressions(Map.of(name, ALL)).build();
  }

  private static MessageView next(SimpleConsumer consumer) throws Exception {
    for (;;) for (var got : consumer.receive(1, LONG)) return got;
  }

  private void listen(String topic, FilterExpression filter, MessageListener listener) throws Exception {
    CLIENTS.newPushConsumerBuilder().setClientConfiguration(broker).setConsumerGroup(topic.equals(name) ? name : name + "-reader")
        .setSubscriptionExpressions(Map.of(topic, filter)).setConsumptionThreadCount(4).setMessageListener(listener).build();
  }

  private ConsumeResult note(String what) {
    heard.add(what);
    return ConsumeResult.SUCCESS;
  }

  private MessageBuilder message(String body) {
    return CLIENTS.newMessageBuilder().setTopic(name).setBody(body.getBytes(UTF_8));
  }

  private static String text(MessageView message) {
    return UTF_8.decode(message.getBody()).toString();
  }
}
