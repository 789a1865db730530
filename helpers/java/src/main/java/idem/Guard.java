package idem;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.postgresql.PGConnection;
import org.postgresql.PGStatement;
import org.postgresql.core.BaseConnection;

/**
 * Keeps the work from ending its transaction apart from the response.
 *
 * <p>COMMIT runs the query of each open cursor WITH HOLD. The guard is such a cursor whose query fails, so PostgreSQL rolls back
 * instead. It never outlives its transaction, which makes it safe behind PgBouncer.
 */
final class Guard {
    private static final String EARLY = "idem: the handler must not commit: the helper commits the work together with its response";
    private static final String DECLARE = "DECLARE idem_guard CURSOR WITH HOLD FOR SELECT current_setting('" + EARLY + "')";
    private static final String DECLARE_IF_GONE = "DO $$ BEGIN IF NOT EXISTS (SELECT FROM pg_cursors WHERE name = 'idem_guard') "
            + "THEN EXECUTE $guard$" + DECLARE + "$guard$; END IF; END $$";

    /** A local setting marks the first transaction, and any kind of rollback removes it. A success then needs later writes. */
    private static final String MARK = "SET LOCAL idem.first_transaction = on";
    private static final String ROLLED_BACK =
            "idem: the handler reports success, but its work is rolled back: answer with an error, or roll back to a savepoint";
    private static final String REQUIRE_WORK = "DO $$ BEGIN IF current_setting('idem.first_transaction', true) IS DISTINCT FROM 'on' "
            + "AND pg_current_xact_id_if_assigned() IS NULL THEN RAISE '" + ROLLED_BACK + "'; END IF; END $$";

    /** DECLARE takes the transaction's snapshot, which fixes the isolation level and must follow LOCK TABLE. These take none. */
    private static final Pattern PREAMBLE = Pattern.compile(
            "(?is)(?:\\s|--[^\\n]*\\n|/\\*[^*]*\\*/)*+(?:SET|SHOW|LOCK|SAVEPOINT|RELEASE|ROLLBACK)\\b(?!.*;\\s*(?:COMMIT|END)\\b)");
    private static final Pattern ROLLBACK_TO = Pattern.compile("(?i)\\bROLLBACK\\s+(?:\\w+\\s+)?TO\\b");

    private final Connection connection;
    private final Connection watched;
    private boolean marked;
    private boolean declared;
    /** A savepoint's rollback takes the cursors that were declared in it. */
    private boolean mayBeGone;

    Guard(Connection connection) {
        this.connection = connection;
        watched = watch(connection, Connection.class);
    }

    /** The connection for the work. The cursor is declared before its first statement that takes a snapshot. */
    Connection connection() {
        return watched;
    }

    /** Allows the commit. It fails if the work has ended the transaction in SQL. */
    void close(boolean succeeded) throws SQLException {
        if (succeeded && marked) {
            execute(REQUIRE_WORK);
        }
        if (declared) {
            declare();
            execute("CLOSE idem_guard");
        }
    }

    private <T> T watch(T target, Class<T> type) {
        // Without a pool, programs cast to the driver's interfaces.
        Class<?>[] interfaces = Stream.of(type, PGConnection.class, BaseConnection.class, PGStatement.class)
                .filter(candidate -> candidate.isInstance(target)).toArray(Class<?>[]::new);
        return type.cast(Proxy.newProxyInstance(Guard.class.getClassLoader(), interfaces,
                (proxy, method, arguments) -> method.getName().equals("equals") ? proxy == arguments[0] : call(target, method, arguments)));
    }

    private Object call(Object target, Method method, Object[] arguments) throws Throwable {
        Object first = arguments == null ? null : arguments[0];
        switch (method.getName()) {
            case "commit" -> throw new SQLException(EARLY, "2D000");
            case "setAutoCommit" -> {
                if (Boolean.TRUE.equals(first)) { // That commits, too.
                    throw new SQLException(EARLY, "2D000");
                }
            }
            case "getConnection" -> {
                return watched;
            }
            case "rollback" -> {
                declared &= first != null;
                mayBeGone = true;
            }
            case "setSavepoint" -> mark();
            case "getCopyAPI", "getLargeObjectAPI" -> declare();
            case "prepareStatement", "prepareCall", "addBatch", "execute", "executeQuery", "executeUpdate", "executeLargeUpdate" -> {
                if (first instanceof String sql) {
                    mark();
                    if (!PREAMBLE.matcher(sql).lookingAt()) {
                        declare();
                    }
                    mayBeGone |= ROLLBACK_TO.matcher(sql).find();
                }
            }
            default -> { }
        }
        try {
            Object result = method.invoke(target, arguments);
            return method.getName().equals("createStatement") ? watch((Statement) result, Statement.class) : result;
        } catch (InvocationTargetException error) {
            throw error.getCause();
        }
    }

    /** Not before the work's first statement: until then, the driver can set the isolation level. */
    private void mark() throws SQLException {
        if (!marked) {
            execute(MARK);
            marked = true;
        }
    }

    private void declare() throws SQLException {
        mark();
        if (!declared || mayBeGone) {
            execute(declared ? DECLARE_IF_GONE : DECLARE);
            declared = true;
            mayBeGone = false;
        }
    }

    private void execute(String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }
}
