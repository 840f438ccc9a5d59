import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.common.utils.Exit;

/** A command line tool of Apache Kafka, run here: starting Java for each takes longer than what it does. */
final class Tool {
  private static final class Ended extends RuntimeException {
    private static final long serialVersionUID = 1;

    private Ended() {
      super(null, null, false, false);
    }
  }

  private Tool() {}

  /** Gives what it printed. */
  static String run(String className, String[] words, String input) throws Exception {
    InputStream in = System.in;
    PrintStream out = System.out;
    PrintStream err = System.err;
    ByteArrayOutputStream printed = new ByteArrayOutputStream();
    PrintStream to = new PrintStream(printed, true, StandardCharsets.UTF_8);
    System.setIn(new ByteArrayInputStream(input.getBytes(StandardCharsets.UTF_8)));
    System.setOut(to);
    System.setErr(to);
    // a tool may take the first one for an error, and exit again
    AtomicReference<Integer> code = new AtomicReference<>();
    Exit.setExitProcedure((status, message) -> {
      code.compareAndSet(null, status);
      throw new Ended();
    });
    // such as the console producer's, which sends the rest
    List<Runnable> atExit = new ArrayList<>();
    Exit.setShutdownHookAdder((name, hook) -> atExit.add(hook));
    try {
      Class.forName(className).getMethod("main", String[].class).invoke(null, (Object) words);
    } catch (InvocationTargetException error) {
      if (!(error.getCause() instanceof Ended)) {
        // as Java does
        error.getCause().printStackTrace();
        code.set(1);
      }
    } finally {
      atExit.forEach(Runnable::run);
      System.setIn(in);
      System.setOut(out);
      System.setErr(err);
    }
    String text = printed.toString(StandardCharsets.UTF_8);
    if (code.get() != null && code.get() != 0) {
      throw new IllegalStateException("it ended with " + code + ": " + text);
    }
    return text;
  }
}
