import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;

/** Runs a file of Flink SQL in this JVM, without a Flink cluster. See docs/recipes/flink-sql.md. */
public final class RunSql {
  /** The argument is the file. Each statement ends with a semicolon at the end of a line, and runs to its end before the next. */
  public static void main(String[] args) throws Exception {
    Configuration config = new Configuration();
    for (String key : new String[] {"jobmanager.bind-host", "taskmanager.bind-host", "rest.bind-address"}) {
      config.setString(key, "127.0.0.1");
    }
    config.setString("parallelism.default", "1");
    config.setString("restart-strategy.type", "none");
    config.setString("execution.checkpointing.interval", "1 s"); // an exactly-once sink commits at checkpoints
    config.setString("table.local-time-zone", "UTC");
    TableEnvironment flink = TableEnvironment.create(config);
    for (String statement : Files.readString(Path.of(args[0])).split(";\\s*\\n")) {
      flink.executeSql(statement).await();
    }
  }
}
