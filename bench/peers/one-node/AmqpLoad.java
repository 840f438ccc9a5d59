import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import java.util.ArrayList;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;

/** A publisher and a consumer for each queue, for java-load.ts. Arguments: URL, bytes, unconfirmed messages, queues. */
public final class AmqpLoad implements Callable<Integer> {
  private static final int PREFETCH = 1000;
  private static volatile long endNanos;

  private final ConcurrentSkipListSet<Long> unconfirmed = new ConcurrentSkipListSet<>();
  private final Semaphore received = new Semaphore(0);
  private final Semaphore room;
  private final Channel publisher;
  private final String queue;
  private final byte[] body;

  public static void main(String[] args) {
    try {
      var factory = new ConnectionFactory();
      factory.setUri(args[0]);
      factory.setAutomaticRecoveryEnabled(false);
      var loads = new ArrayList<AmqpLoad>();
      for (int at = 3; at < args.length; at++)
        loads.add(new AmqpLoad(factory, args[at], Integer.parseInt(args[1]), Integer.parseInt(args[2])));
      var threads = Executors.newCachedThreadPool();
      for (var input = new Scanner(System.in); input.hasNextLine(); ) {
        long began = System.nanoTime();
        endNanos = began + (long) (Double.parseDouble(input.nextLine()) * 1e9);
        long messages = 0;
        for (var sent : threads.invokeAll(loads)) messages += sent.get();
        System.out.println("counted " + messages + " " + (System.nanoTime() - began) / 1e9);
      }
      System.exit(0);
    } catch (Exception error) {
      error.printStackTrace();
      System.exit(1);
    }
  }

  private AmqpLoad(ConnectionFactory factory, String queue, int bytes, int window) throws Exception {
    this.queue = queue;
    body = new byte[bytes];
    room = new Semaphore(window);
    publisher = factory.newConnection().createChannel();
    publisher.queueDeclare(queue, true, false, false, null);
    publisher.confirmSelect();
    // waitForConfirmsOrDie reports the nacks
    publisher.addConfirmListener(this::settle, this::settle);
    var consumer = factory.newConnection().createChannel();
    consumer.basicQos(PREFETCH);
    consumer.basicConsume(queue, false, (name, delivery) -> {
      long tag = delivery.getEnvelope().getDeliveryTag();
      if (tag % Math.min(100, window) == 0) consumer.basicAck(tag, true);
      received.release();
    }, name -> {});
  }

  /** Publishes for one turn, and waits until every message is confirmed and consumed. */
  @Override
  public Integer call() throws Exception {
    int sent = 0;
    for (; System.nanoTime() < endNanos; sent++) {
      room.acquire();
      unconfirmed.add(publisher.getNextPublishSeqNo());
      publisher.basicPublish("", queue, MessageProperties.MINIMAL_PERSISTENT_BASIC, body);
    }
    publisher.waitForConfirmsOrDie();
    received.acquire(sent);
    return sent;
  }

  private void settle(long tag, boolean multiple) {
    var settled = unconfirmed.subSet(multiple ? 0 : tag, true, tag, true);
    int count = settled.size();
    settled.clear();
    room.release(count);
  }
}
