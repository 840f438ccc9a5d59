import java.util.ArrayList;
import java.util.List;
import org.apache.iceberg.BaseTable;
import org.apache.iceberg.Files;
import org.apache.iceberg.StaticTableOperations;
import org.apache.iceberg.TableScan;
import org.apache.iceberg.expressions.Expressions;
import org.apache.iceberg.io.FileIO;
import org.apache.iceberg.io.InputFile;
import org.apache.iceberg.io.OutputFile;

/** PlanScans METADATA_FILE SHARD...: `planned_rows` of read_pyiceberg.py, with the library of Spark, Flink and Trino. */
public class PlanScans {
  public static void main(String[] args) throws Exception {
    var table = new BaseTable(new StaticTableOperations(args[0], new LocalFiles()), "table");
    var snapshots = new ArrayList<List<Long>>();
    for (var snapshot : table.snapshots()) {
      var scan = table.newScan().useSnapshot(snapshot.snapshotId());
      var rows = new ArrayList<>(List.of(snapshot.snapshotId(), rowsOf(scan)));
      for (var shard : List.of(args).subList(1, args.length))
        rows.add(rowsOf(scan.filter(Expressions.equal("shard", Integer.parseInt(shard)))));
      snapshots.add(rows);
    }
    System.out.println(snapshots);
  }

  private static long rowsOf(TableScan scan) throws Exception {
    long rows = 0;
    try (var tasks = scan.planFiles()) {
      for (var task : tasks) rows += task.file().recordCount();
    }
    return rows;
  }

  /** The library's own access to local files needs Hadoop. */
  private static class LocalFiles implements FileIO {
    public InputFile newInputFile(String location) {
      return Files.localInput(location);
    }

    public OutputFile newOutputFile(String location) {
      throw new UnsupportedOperationException();
    }

    public void deleteFile(String location) {
      throw new UnsupportedOperationException();
    }
  }
}
