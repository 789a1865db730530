package idem;

import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.Objects;
import java.util.Optional;
import java.util.function.UnaryOperator;
import javax.sql.DataSource;
import org.postgresql.PGConnection;
import org.postgresql.PGStatement;

/** Records an HTTP response in the PostgreSQL transaction of the work. Threads may share an instance. */
public final class Idem {
    /** Does a request's work on the connection, and neither commits nor answers. */
    @FunctionalInterface
    public interface Work<E extends Exception> {
        Response run(Connection connection) throws SQLException, E;
    }

    private static final System.Logger LOG = System.getLogger(Idem.class.getName());
    private final String sql;
    private final String confirmSql;

    /** Uses the schema "idem". */
    public Idem() {
        this("idem");
    }

    /** Uses a schema of another name. */
    public Idem(String schema) {
        if (!schema.matches("\\w+")) {
            throw new IllegalArgumentException('"' + schema + "\" is not a schema name: use letters, digits and underscores");
        }
        // With an empty claim, finish() would only add its own warning.
        sql = "SELECT \"" + schema + "\".finish(?::text, ?::integer, to_jsonb(?::text[]), ?::bytea) WHERE ?::text <> ''";
        confirmSql = "SELECT \"" + schema + "\".confirm(claim) FROM (SELECT ?::text AS claim) AS request WHERE claim <> ''";
    }

    /**
     * Commits the work together with its response. An exception or a 5xx rolls it back, and so does a response that
     * the route counts as not executed.
     *
     * <p>The work holds a connection, so read the request's body first. With HikariCP, one connection stays free for other queries.
     *
     * @param requestHeader looks up a header of the request, as {@code request::getHeader} does
     * @return the response, for the caller to send
     */
    public <E extends Exception> Response exactlyOnce(DataSource pool, UnaryOperator<String> requestHeader, Work<E> work)
            throws SQLException, E {
        Admission admission = Admission.enter(pool);
        try (Connection connection = pool.getConnection(); Transaction transaction = new Transaction(connection)) {
            Guard guard = new Guard(connection);
            Response response = Objects.requireNonNull(work.run(guard.connection()), "idem: the work must return a Response, not null");
            if (response.status() >= 500) {
                return response;
            }
            boolean isLost = guard.rollBackIfFailed() || guard.isLost();
            Outcome outcome = new Outcome(connection, requestHeader, response);
            Optional<Response> rolledBack = outcome.findRollback();
            if (outcome.leadsToLogin() && guard.hasWritten()) { // as after a sign-up
                response = outcome.state("executed");
            } else if (rolledBack.isPresent()) {
                confirm(connection, requestHeader.apply("Idempotency-Claim"));
                return rolledBack.get();
            }
            if (response.status() < 400 && isLost) {
                throw new SQLException("idem: the handler reports success, but its work is rolled back: answer with an error, "
                        + "or roll back to a savepoint", "2D000");
            }
            guard.close();
            finish(connection, requestHeader, response);
            transaction.commit();
            return response;
        } finally {
            admission.leave();
        }
    }

    /**
     * Records a response in the connection's open transaction. Commit next, and answer after that. After an exception, roll back.
     *
     * @return false if the request has no claim, so that nothing is recorded
     */
    public boolean finish(Connection connection, UnaryOperator<String> requestHeader, Response response) throws SQLException {
        if (connection.getAutoCommit()) {
            throw new IllegalStateException("the connection is in autocommit mode: call setAutoCommit(false) before the work");
        }
        String claim = Objects.requireNonNullElse(requestHeader.apply("Idempotency-Claim"), "");
        String[][] fields = Objects.requireNonNull(response.headers(), "idem: headers must be a Map, not null").entrySet().stream()
                .flatMap(field -> field.getValue().stream().map(value -> new String[] {field.getKey(), value}))
                .toArray(String[][]::new);
        try (PreparedStatement statement = connection.prepareStatement(sql)) {
            statement.unwrap(PGStatement.class).setPrepareThreshold(0);
            statement.setString(1, claim);
            statement.setInt(2, response.status());
            statement.setArray(3, connection.createArrayOf("text", fields));
            statement.setBytes(4, response.body());
            statement.setString(5, claim);
            statement.execute();
            if (claim.isEmpty()) {
                LOG.log(Level.WARNING, "idem: the request has no claim from Idem, so a retry would repeat its work: "
                        + "check that the request has a key, and that Idem sends the header Idempotency-Claim (a dry run does not)");
            }
            return !claim.isEmpty();
        }
    }

    /** Fails for a forged claim, whose rules must not roll work back. */
    private void confirm(Connection connection, String claim) throws SQLException {
        try (PreparedStatement statement = connection.prepareStatement(confirmSql)) {
            statement.setString(1, claim);
            statement.execute();
        }
    }

    /** A transaction without named statements, which break behind PgBouncer. The driver would name even COMMIT. */
    private static final class Transaction implements AutoCloseable {
        private final Connection connection;
        private final PGConnection driver;
        private final boolean autoCommit;
        private final int prepareThreshold;

        Transaction(Connection connection) throws SQLException {
            this.connection = connection;
            driver = connection.unwrap(PGConnection.class);
            autoCommit = connection.getAutoCommit();
            prepareThreshold = driver.getPrepareThreshold();
            connection.setAutoCommit(false);
            driver.setPrepareThreshold(0);
        }

        void commit() throws SQLException {
            connection.commit();
        }

        @Override
        public void close() throws SQLException {
            connection.rollback(); // Does nothing after a commit.
            connection.setAutoCommit(autoCommit);
            driver.setPrepareThreshold(prepareThreshold);
        }
    }
}
