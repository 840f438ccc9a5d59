import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Predicate;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.RequestCallback;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** The client of RocketMQ 4, as its manual uses it. */
public final class Java4 extends Scenarios implements TransactionListener {
  private static final MessageSelector ALL = MessageSelector.byTag("*");
  private static final AclClientRPCHook SIGN = new AclClientRPCHook(new SessionCredentials("app", "a secret"));

  private final String nameServer;
  private final TransactionMQProducer producer;

  public static void main(String[] words) throws Exception {
    run(words, name -> name.endsWith("mqadmin") ? new Admin(name, words[0]) : new Java4(name, words[0]));
  }

  private Java4(String name, String nameServer) {
    super(name);
    this.nameServer = nameServer;
    producer = configured(new TransactionMQProducer(name, SIGN), "");
  }

  @Override
  public String call() throws Exception {
    producer.setSendMsgTimeout(60_000);
    producer.setTransactionListener(this);
    producer.start();
    awaitRoute(name);
    return switch (scenario) {
      case "fields" -> fields();
      case "system" -> system();
      case "sends" -> sends();
      case "pull" -> pull();
      case "tags" -> filtered(MessageSelector.byTag("red || blue"));
      case "sql" -> filtered(MessageSelector.bySql("size > 1 AND TAGS <> 'blue'"));
      case "dead" -> dead();
      case "fifo" -> fifo();
      case "delay" -> delay();
      case "transactions" -> transactions();
      case "rebalance" -> rebalance();
      case "request" -> request();
      case "lookup" -> lookup();
      case "create" -> create();
      default -> throw new IllegalArgumentException(scenario);
    };
  }

  /** The first request waits for Java to load the client, which can outlast its timeout. */
  private void awaitRoute(String topic) throws MQClientException {
    for (int tries = 1; ; tries++)
      try {
        producer.fetchPublishMessageQueues(topic);
        return;
      } catch (MQClientException error) {
        if (tries == 10) throw error;
      }
  }

  private String system() throws Exception {
    producer.send(message("plain"));
    listen(name, ALL, got -> heard.add(String.join(" ", got.getProperty("CLUSTER"), got.getProperty("MSG_REGION"), got.getProperty("TRACE_ON"))));
    return sorted(1);
  }

  private String fields() throws Exception {
    var message = message("gr\u00fc\u00dfe");
    message.setTags("new");
    message.setKeys(List.of("k1", "k2"));
    message.putUserProperty("region", "eu");
    var id = producer.send(message).getMsgId();
    listen(name, ALL, got -> heard.add(String.join(" ", text(got), got.getTags(), got.getKeys().trim().replace(' ', '+'), got.getUserProperty("region"),
        got.getMsgId().equals(id) ? "same id" : "another id")));
    return sorted(1);
  }

  private String sends() throws Exception {
    var large = "compressed".repeat(10_000);
    producer.send(message(large));
    producer.send(List.of(message("batch 1"), message("batch 2")));
    producer.sendOneway(message("one way"));
    var answered = new CompletableFuture<SendResult>();
    producer.send(message("async"), new SendCallback() {
      @Override
      public void onSuccess(SendResult result) {
        answered.complete(result);
      }

      @Override
      public void onException(Throwable error) {
        answered.completeExceptionally(error);
      }
    });
    answered.get();
    listen(name, ALL, got -> heard.add(text(got).equals(large) ? "compressed" : text(got)));
    return sorted(5);
  }

  private String pull() throws Exception {
    var queue = producer.fetchPublishMessageQueues(name).get(0);
    var read = new ArrayList<String>();
    for (var body : List.of("first", "second")) {
      producer.send(message(body), queue);
      var consumer = configured(new DefaultLitePullConsumer(name, SIGN), body);
      consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
      consumer.setAutoCommit(false);
      consumer.start();
      consumer.assign(List.of(queue));
      List<MessageExt> got;
      do got = consumer.poll(); while (got.isEmpty());
      for (var one : got) read.add(text(one) + " at " + one.getQueueOffset());
      consumer.commitSync();
      consumer.getOffsetStore().updateConsumeOffsetToBroker(queue, got.get(got.size() - 1).getQueueOffset() + 1, false);
      consumer.shutdown();
    }
    return String.join(", ", read);
  }

  private String filtered(MessageSelector filter) throws Exception {
    var colours = List.of("red", "green", "blue", "black");
    for (var colour : colours) {
      var message = message(colour);
      message.setTags(colour);
      message.putUserProperty("size", "" + (colours.indexOf(colour) + 1));
      producer.send(message);
    }
    listen(name, filter, got -> heard.add(text(got)));
    return sorted(2);
  }

  private String dead() throws Exception {
    for (var body : List.of("hard", "poison")) producer.send(message(body));
    listen(name, ALL, got -> heard.add(text(got) + " " + (got.getReconsumeTimes() + 1)) && text(got).equals("hard") && got.getReconsumeTimes() > 0);
    listen("%DLQ%" + name, ALL, got -> heard.add(text(got) + " dead"));
    return sorted(5);
  }

  private String fifo() throws Exception {
    for (int at = 1; at <= 4; at++) for (var key : List.of("a", "b")) producer.send(message(key + at), new SelectMessageQueueByHash(), key);
    var hasFailed = new AtomicBoolean();
    var consumer = pushed(name, ALL, "");
    consumer.registerMessageListener((MessageListenerOrderly) (got, context) -> {
      if (text(got.get(0)).equals("a2") && !hasFailed.getAndSet(true)) return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
      heard.add(text(got.get(0)));
      return ConsumeOrderlyStatus.SUCCESS;
    });
    consumer.start();
    return byLetter(8);
  }

  private String delay() throws Exception {
    listen(name, ALL, got -> heard.add(System.currentTimeMillis() < Long.parseLong(text(got)) ? "early" : "not early"));
    var message = message("" + (System.currentTimeMillis() + 5000));
    message.setDelayTimeLevel(2);
    producer.send(message);
    return sorted(1);
  }

  private String transactions() throws Exception {
    listen(name, ALL, got -> heard.add(text(got)));
    for (var body : List.of("undone", "refused", "committed", "checked")) producer.sendMessageInTransaction(message(body), null);
    return String.join(", ", new TreeSet<>(hear(2)));
  }

  @Override
  public LocalTransactionState executeLocalTransaction(Message half, Object unused) {
    return switch (text(half)) {
      case "committed" -> LocalTransactionState.COMMIT_MESSAGE;
      case "undone" -> LocalTransactionState.ROLLBACK_MESSAGE;
      default -> LocalTransactionState.UNKNOW;
    };
  }

  @Override
  public LocalTransactionState checkLocalTransaction(MessageExt half) {
    return text(half).equals("checked") ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
  }

  private String rebalance() throws Exception {
    var consumers = new ArrayList<DefaultMQPushConsumer>();
    Set<String> takers = ConcurrentHashMap.newKeySet();
    for (var member : List.of("one", "two")) {
      var consumer = pushed(name, ALL, member);
      consumer.registerMessageListener((MessageListenerConcurrently) (got, context) -> {
        takers.add(text(got.get(0)) + ": " + member + " " + got.get(0).getQueueId());
        return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
      });
      consumer.start();
      consumers.add(consumer);
    }
    var shared = roundOf("shared", takers, List.of("one 0", "one 1", "two 2", "two 3"));
    consumers.get(0).shutdown();
    return shared + "; " + roundOf("alone", takers, List.of("two 0", "two 1", "two 2", "two 3"));
  }

  /** Sends to each queue until just these members get the messages of a round. */
  private String roundOf(String phase, Set<String> takers, List<String> wanted) throws Exception {
    List<String> seen = List.of();
    for (int round = 0; round < 100 && !seen.equals(wanted); round++) {
      var body = phase + round;
      for (var queue : producer.fetchPublishMessageQueues(name)) producer.send(message(body), queue);
      Thread.sleep(200 + 20 * round);
      seen = takers.stream().filter(one -> one.startsWith(body + ":")).map(one -> one.substring(body.length() + 2)).sorted().toList();
    }
    return String.join(", ", seen);
  }

  /** The replier has a connection of its own, in a cluster to another node. */
  private String request() throws Exception {
    var replier = configured(new DefaultMQProducer(name + "-replier", SIGN), "replier");
    replier.setNamesrvAddr(System.getenv("OTHER_NAME_SERVER"));
    replier.setSendMsgTimeout(60_000);
    replier.start();
    listen(name, ALL, got -> {
      try {
        replier.send(MessageUtil.createReplyMessage(got, (text(got) + " back").getBytes(UTF_8)));
        return true;
      } catch (Exception error) {
        throw new IllegalStateException(error);
      }
    });
    var padding = " ".repeat(10_000);
    var replies = new ArrayList<String>();
    for (var body : List.of("ping", padding + "large")) replies.add(text(producer.request(message(body), 60_000)).replace(padding, ""));
    var answered = new CompletableFuture<Message>();
    producer.request(message("async"), new RequestCallback() {
      @Override
      public void onSuccess(Message reply) {
        // it is also called without a reply, when the request has been sent
        if (reply != null) answered.complete(reply);
      }

      @Override
      public void onException(Throwable error) {
        answered.completeExceptionally(error);
      }
    }, 60_000);
    replies.add(text(answered.get()));
    return String.join(", ", replies);
  }

  @SuppressWarnings("deprecation")
  private String lookup() throws Exception {
    var ids = new ArrayList<String>();
    for (var body : List.of("first", "second", "third")) {
      var message = message(body);
      message.setKeys(List.of(body, body.equals("third") ? "other" : "order"));
      ids.add(producer.send(message).getMsgId());
    }
    // Apache's broker has indexed a message about when consumers get it
    listen(name, ALL, got -> heard.add(text(got)));
    hear(3);
    var byKey = producer.queryMessage(name, "order", 32, 0, Long.MAX_VALUE).getMessageList().stream().map(Java4::text).sorted().toList();
    var byId = producer.getDefaultMQProducerImpl().queryMessageByUniqKey(name, ids.get(1));
    var found = String.join("+", byKey) + " by key, " + text(byId) + " by id, ";
    try {
      return found + producer.queryMessage(name, "unknown", 32, 0, Long.MAX_VALUE);
    } catch (MQClientException error) {
      return found + error.getResponseCode() + " for an unknown key";
    }
  }

  @SuppressWarnings("deprecation")
  private String create() throws Exception {
    producer.createTopic("DefaultCluster", name + "-made", 3);
    awaitRoute(name + "-made");
    return producer.fetchPublishMessageQueues(name + "-made").size() + " queues";
  }

  private void listen(String topic, MessageSelector filter, Predicate<MessageExt> succeeds) throws Exception {
    var consumer = pushed(topic, filter, "");
    consumer.setMaxReconsumeTimes(1);
    consumer.registerMessageListener((MessageListenerConcurrently) (got, context) -> {
      context.setDelayLevelWhenNextConsume(1);
      return succeeds.test(got.get(0)) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
    });
    consumer.start();
  }

  private DefaultMQPushConsumer pushed(String topic, MessageSelector filter, String member) throws Exception {
    var consumer = configured(new DefaultMQPushConsumer(null, topic.equals(name) ? name : name + "-reader", SIGN), member);
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe(topic, filter);
    return consumer;
  }

  /** Clients of one `member` share a connection. */
  private <C extends ClientConfig> C configured(C client, String member) {
    client.setNamesrvAddr(nameServer);
    client.setInstanceName(name + member);
    client.setMqClientApiTimeout(60_000);
    client.setPollNameServerInterval(2000);
    client.setHeartbeatBrokerInterval(2000);
    return client;
  }

  private Message message(String body) {
    return new Message(name, body.getBytes(UTF_8));
  }

  private static String text(Message message) {
    return new String(message.getBody(), UTF_8);
  }
}
