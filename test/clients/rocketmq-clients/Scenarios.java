import java.io.PrintStream;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/** What both programs in Java share: how they are asked and answer (scenarios.ts), and the waiting for messages. */
abstract class Scenarios implements Callable<String> {
  private static final long WITHIN_S = 120;
  /** For a message that should not come. */
  private static final long AFTER_MS = 1000;

  /** Of the topic and of the group. */
  final String name;
  final String scenario;
  final BlockingQueue<String> heard = new LinkedBlockingQueue<>();

  Scenarios(String name) {
    this.name = name;
    scenario = name.substring(name.indexOf('-') + 1);
  }

  static void run(String[] words, Function<String, Scenarios> make) throws Exception {
    PrintStream out = System.out;
    System.setOut(System.err);
    for (String name : List.of(words).subList(1, words.length))
      new Thread(() -> {
        try {
          out.println(name + "\t" + make.apply(name).call());
        } catch (Throwable error) {
          error.printStackTrace();
          out.println(name + "\t" + error.toString().replace('\n', ' '));
        }
      }).start();
    System.in.read();
    Runtime.getRuntime().halt(0);
  }

  /** So many, and what follows them at once. */
  List<String> hear(int count) throws InterruptedException {
    var all = new ArrayList<String>();
    for (String one; (one = heard.poll(all.size() < count ? WITHIN_S * 1000 : AFTER_MS, TimeUnit.MILLISECONDS)) != null; ) all.add(one);
    return all;
  }

  String sorted(int count) throws InterruptedException {
    return String.join(", ", hear(count).stream().sorted().toList());
  }

  /** Those with the same first letter stay in the order in which they came. */
  String byLetter(int count) throws InterruptedException {
    return String.join(" ", hear(count).stream().sorted((a, b) -> a.charAt(0) - b.charAt(0)).toList());
  }
}
