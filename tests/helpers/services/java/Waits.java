import com.zaxxer.hikari.HikariDataSource;
import idem.Idem;
import idem.Response;
import java.sql.SQLTransientConnectionException;
import java.util.Collections;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;

/** Begins all jobs at once, and prints how many have finished. Arguments: URL POOL_SIZE TIMEOUT_MS JOBS JOB_MS */
public final class Waits {
    public static void main(String[] arguments) throws Exception {
        ExecutorService threads = Executors.newCachedThreadPool();
        try (HikariDataSource pool = new HikariDataSource()) {
            pool.setJdbcUrl(arguments[0]);
            pool.setMaximumPoolSize(Integer.parseInt(arguments[1]));
            runJob(pool, 0); // Loading the classes takes long.
            pool.setConnectionTimeout(Long.parseLong(arguments[2]));
            Callable<Boolean> job = () -> runJob(pool, Long.parseLong(arguments[4]));
            int finished = 0;
            for (Future<Boolean> result : threads.invokeAll(Collections.nCopies(Integer.parseInt(arguments[3]), job))) {
                finished += result.get() ? 1 : 0;
            }
            System.out.println(finished);
        } finally {
            threads.shutdown();
        }
    }

    private static boolean runJob(HikariDataSource pool, long durationMs) throws Exception {
        try {
            new Idem().exactlyOnce(pool, name -> null, connection -> {
                Thread.sleep(durationMs);
                return new Response(200, "text/plain", "done");
            });
            return true;
        } catch (SQLTransientConnectionException timeout) {
            return false;
        }
    }
}
