import jakarta.jms.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Reads one step a line, and answers each with a line: see ../kafka-clients/program.ts. */
public final class Jms {
  private static final long TIMEOUT_MS = 30_000;
  private final String url;
  private final List<JMSContext> contexts = new ArrayList<>();
  private final List<Object> seen = new ArrayList<>();
  private final JMSContext context;
  private final Queue queue;

  public static void main(String[] words) throws Exception {
    var lines = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = lines.readLine()) != null; ) {
      var step = line.split("\"")[3];
      var jms = new Jms(words[1], step);
      try {
        Jms.class.getDeclaredMethod(step).invoke(jms);
        System.out.println("{\"ok\":\"" + jms.seen + "\"}");
      } catch (ReflectiveOperationException error) {
        error.printStackTrace();
        System.out.println("{\"error\":\"" + error.getCause().getClass() + "\"}");
      }
      jms.contexts.forEach(JMSContext::close);
    }
  }

  private Jms(String url, String step) {
    this.url = url;
    context = connect("", JMSContext.AUTO_ACKNOWLEDGE);
    queue = context.createQueue("jms-" + step);
    // only a link declares its queue, and a JMSProducer sends on a link without an address
    context.createConsumer(queue).close();
  }

  void bodies() throws JMSException {
    context.createProducer().setProperty("n", (short) 3).setJMSType("order").setPriority(7)
        .send(queue, "text").send(queue, Map.<String, Object>of("k", 1)).send(queue, Long.valueOf(5))
        .send(queue, new byte[3_000_000]).send(queue, context.createMessage());
    var consumer = context.createConsumer(queue);
    for (var type : List.of(String.class, Map.class, Long.class)) seen.add(consumer.receiveBody(type, TIMEOUT_MS));
    seen.add(consumer.receiveBody(byte[].class, TIMEOUT_MS).length);
    var last = consumer.receive(TIMEOUT_MS);
    seen.addAll(List.of(last.getShortProperty("n"), last.getJMSType(), last.getJMSPriority()));
  }

  void redelivery() throws JMSException {
    context.createProducer().send(queue, "poison").send(queue, "next");
    for (int attempt = 0; attempt < 4; attempt++)
      try (var worker = connect("?jms.redeliveryPolicy.maxRedeliveries=2&jms.prefetchPolicy.all=0", JMSContext.CLIENT_ACKNOWLEDGE)) {
        record(worker.createConsumer(queue).receive(TIMEOUT_MS));
      }
  }

  void prefetched() throws JMSException {
    context.createProducer().send(queue, "a").send(queue, "b").send(queue, "c");
    for (int i = 0; i < 3; i++)
      try (var consumer = context.createConsumer(queue)) {
        record(consumer.receive(TIMEOUT_MS));
      }
  }

  void polling() {
    var consumer = connect("?jms.prefetchPolicy.all=0", JMSContext.AUTO_ACKNOWLEDGE).createConsumer(queue);
    for (var body : List.of("a", "b")) {
      seen.add(consumer.receiveNoWait());
      context.createProducer().send(queue, body);
      seen.add(consumer.receiveBodyNoWait(String.class));
    }
  }

  void request() throws JMSException {
    var replies = context.createTemporaryQueue();
    context.createProducer().setJMSReplyTo(replies).setJMSCorrelationID("7").send(context.createQueue("service"), "ping".getBytes());
    try (var consumer = context.createConsumer(replies)) {
      var reply = consumer.receive(TIMEOUT_MS);
      seen.addAll(List.of(reply.getBody(String.class), reply.getJMSCorrelationID()));
    }
    replies.delete();
  }

  void topics() {
    var topic = context.createTopic("/topic/jms.news");
    var subscribers = List.of(context.createConsumer(topic), context.createConsumer(context.createTopic("/topic/jms.*")));
    context.createProducer().send(topic, "news");
    for (var subscriber : subscribers) seen.add(subscriber.receiveBody(String.class, TIMEOUT_MS));
  }

  void durable() {
    var topic = context.createTopic("/topic/durable.news");
    try (var first = connect("?jms.clientID=reader", JMSContext.AUTO_ACKNOWLEDGE)) {
      first.createDurableConsumer(topic, "news").close();
    }
    context.createProducer().send(topic, "missed").send(topic, "dropped");
    var second = connect("?jms.clientID=reader", JMSContext.AUTO_ACKNOWLEDGE);
    try (var consumer = second.createDurableConsumer(topic, "news")) {
      seen.add(consumer.receiveBody(String.class, TIMEOUT_MS));
    }
    second.unsubscribe("news");
    var consumer = second.createDurableConsumer(topic, "news");
    context.createProducer().send(topic, "new");
    seen.add(consumer.receiveBody(String.class, TIMEOUT_MS));
  }

  void refusals() throws Exception {
    context.createProducer().send(queue, "kept");
    List<java.util.concurrent.Callable<?>> attempts = List.of(
        () -> context.createConsumer(queue, "region = 'eu'"),
        () -> context.createBrowser(queue).getEnumeration().hasMoreElements(),
        () -> context.createSharedConsumer(context.createTopic("/topic/a"), "shared"),
        () -> context.createProducer().setDeliveryDelay(1000).send(queue, "late"),
        () -> connect("", JMSContext.SESSION_TRANSACTED).createProducer().send(queue, "uncommitted"),
        () -> context.createConsumer(context.createQueue("/queues/missing")));
    for (var attempt : attempts)
      try {
        seen.add(attempt.call());
      } catch (JMSException | JMSRuntimeException error) {
        seen.add("refused");
      }
    record(context.createConsumer(queue).receive(TIMEOUT_MS));
  }

  private void record(Message message) throws JMSException {
    seen.add(message.getBody(String.class) + " " + message.getIntProperty("JMSXDeliveryCount"));
  }

  private JMSContext connect(String options, int mode) {
    var created = new JmsConnectionFactory(url + options).createContext("guest", "guest", mode);
    contexts.add(created);
    return created;
  }
}
