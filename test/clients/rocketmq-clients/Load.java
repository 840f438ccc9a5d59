import java.util.Scanner;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.LongAdder;

/** The load of bench/peers/one-node/rocketmq-load.ts: a producer and a push consumer on one topic. Its words: address, topic, bytes, messages under way. */
abstract class Load {
  final LongAdder received = new LongAdder();
  private final LongAdder acknowledged = new LongAdder();
  private final Semaphore room = new Semaphore(0);

  /** Returns at once, and calls {@link #answered} later. */
  abstract void send(byte[] body) throws Exception;

  void answered(boolean isStored) {
    if (isStored) acknowledged.increment();
    room.release();
  }

  /** For each line of input, sends for that many seconds, and waits until every acknowledged message is consumed. */
  void run(String[] words) throws Exception {
    var body = new byte[Integer.parseInt(words[2])];
    int window = Integer.parseInt(words[3]);
    room.release(window);
    // a consumer takes a moment to get its queues
    while (received.sum() == 0) sendFor(0.1, body);
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      long began = System.nanoTime();
      long before = acknowledged.sum();
      sendFor(Double.parseDouble(input.nextLine()), body);
      while (room.availablePermits() < window || received.sum() < acknowledged.sum()) Thread.sleep(1);
      System.out.println("counted " + (acknowledged.sum() - before) + " " + (System.nanoTime() - began) / 1e9);
    }
    Runtime.getRuntime().halt(0);
  }

  private void sendFor(double seconds, byte[] body) throws Exception {
    for (long end = System.nanoTime() + (long) (seconds * 1e9); System.nanoTime() < end; ) {
      room.acquire();
      send(body);
    }
  }
}
