import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.util.ArrayList;
import java.util.regex.Pattern;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/** mqadmin's own entry, called for one command after the other, since a start of Java for each would take most of the suite's time. */
final class Admin extends Scenarios {
  private static final int TRIES = 20;

  private final String nameServer;

  Admin(String name, String nameServer) {
    super(name);
    this.nameServer = nameServer;
  }

  @Override
  public String call() throws Exception {
    var topic = name + "-made";
    var cluster = find("clusterList", "(?m)^([\\w-]+) +\\S+ +0 +127");
    var where = " -c " + cluster;
    var said = new ArrayList<String>();
    said.add(find("updateTopic -r 3 -w 3 -t " + topic + where, "(create topic) to \\S+ success"));
    said.add(find("topicList", "(?m)^(" + topic + ")$"));
    said.add(find("topicRoute -t " + topic, "writeQueueNums\":(\\d+)") + " queues");
    var broker = find("topicRoute -t " + topic, "brokerName\":\"([^\"]+)");
    said.add(find("sendMessage -p hello -i 2 -b " + broker + " -t " + topic, "(SEND_OK)"));
    said.add("ends at " + find("topicStatus -t " + topic, "(?m)^\\S+ +2 +0 +(\\d+)"));
    said.add(find("updateSubGroup -g " + name + where, "(create subscription group) to \\S+ success"));
    said.add(find("deleteSubGroup -g " + name + where, "(delete subscription group) .* success"));
    said.add(find("deleteTopic -t " + topic + where, "(delete topic) .* from NameServer success"));
    said.add(mqadmin("topicList").contains(topic) ? "still listed" : "gone");
    return String.join(", ", said);
  }

  /** Asks again, as a name server learns of a change a moment later. */
  private String find(String command, String pattern) throws InterruptedException {
    for (int tries = 1; ; tries++) {
      var printed = mqadmin(command);
      var match = Pattern.compile(pattern).matcher(printed);
      if (match.find()) return match.group(1);
      if (tries == TRIES) throw new IllegalStateException(command + " printed: " + printed);
      Thread.sleep(500);
    }
  }

  private String mqadmin(String command) {
    var printed = new ByteArrayOutputStream();
    System.setOut(new PrintStream(printed, true));
    MQAdminStartup.main0((command + " -n " + nameServer).split(" "), null);
    return printed.toString();
  }
}
