package idem;

import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Decides whether a response below 500 is rolled back. src/http/rollback.h describes the header with the route's rules. */
final class Outcome {
    private static final String HEADER = "Idempotency-Outcome";
    private static final Set<String> ROLLED_BACK = Set.of("not-executed", "refused");
    private static final Set<String> CONDITIONS = Set.of(
            "status", "login", "text", "equals", "present", "absent", "truthy", "string");
    private static final Pattern LOCATION = Pattern.compile("(?i)(?:(?:https?:)?//([^/:?#]*)[^/?#]*|/)([^?#]*)\\??([^#]*)");
    private static final Pattern CONTAINER = Pattern.compile("\\s*+[\\[{]");
    private static final Pattern ZERO = Pattern.compile("[-0.]++(?:[eE].*)?");

    /** Java has no JSON parser, so PostgreSQL reads the body. */
    private static final String FIND_MEMBER = "SELECT coalesce(json_typeof(value), 'absent'), coalesce(value #>> '{}', 'null') "
            + "FROM (SELECT ?::json #> ?::text[] AS value) AS member";

    /** The type is one of json_typeof(), "absent", or "unreadable" if the body is no JSON object or array. */
    private record Member(String type, String text) {
        static final Member UNREADABLE = new Member("unreadable", "");

        boolean is(String... types) {
            return List.of(types).contains(type);
        }
    }

    private final Connection connection;
    private final UnaryOperator<String> requestHeader;
    private final Response response;
    private final Map<List<String>, Member> members = new HashMap<>();
    private boolean leadsToLogin;

    Outcome(Connection connection, UnaryOperator<String> requestHeader, Response response) {
        this.connection = connection;
        this.requestHeader = name -> Objects.requireNonNullElse(requestHeader.apply(name), "");
        this.response = response;
    }

    /** If the work must be rolled back, returns a response that says so. The handler's own header counts before the route's rules. */
    Optional<Response> findRollback() throws SQLException {
        String stated = header(HEADER).strip().toLowerCase(Locale.ROOT);
        boolean isCommitted = stated.equals("executed") || (stated.equals("unknown") && response.status() < 300);
        String outcome = isCommitted || ROLLED_BACK.contains(stated) ? stated : judge();
        if (!ROLLED_BACK.contains(outcome)) {
            return Optional.empty();
        }
        return Optional.of(state(outcome));
    }

    /** Whether findRollback() has found a redirect to a login page. It is rolled back only if the work has not written. */
    boolean leadsToLogin() {
        return leadsToLogin;
    }

    /** Returns the response with this outcome, unless the handler has stated its own. */
    Response state(String outcome) {
        Map<String, List<String>> headers = new LinkedHashMap<>(response.headers());
        if (header(HEADER).isBlank()) {
            headers.put(HEADER, List.of(outcome));
        }
        return new Response(response.status(), headers, response.body());
    }

    /** Returns the outcome of the first rule that matches. An unknown condition ends the search. */
    private String judge() throws SQLException {
        String claim = requestHeader.apply("Idempotency-Claim");
        String[] rules = requestHeader.apply("Idempotency-Rollback").split(",");
        // An older gateway passes a client's header on. No client knows the claim.
        if (claim.isEmpty() || rules.length < 2 || !rules[0].equals(digest(claim))) {
            return "";
        }
        for (int i = 1; i < rules.length; i++) {
            String[] words = rules[i].strip().split(" ");
            boolean matches = true;
            for (int j = 1; matches && j < words.length; j++) {
                List<String> condition = Arrays.stream(words[j].split(":", -1))
                        .map(text -> URLDecoder.decode(text, StandardCharsets.UTF_8)).toList();
                if (!CONDITIONS.contains(condition.get(0))) {
                    return "";
                }
                matches = holds(condition.get(0), condition.subList(1, condition.size()));
            }
            if (matches) {
                return words[0];
            }
        }
        return "";
    }

    private boolean holds(String name, List<String> arguments) throws SQLException {
        return switch (name) {
            case "status" -> response.status() >= Integer.parseInt(arguments.get(0)) && response.status() <= Integer.parseInt(arguments.get(1));
            case "login" -> {
                leadsToLogin = leadsTo(arguments.get(0), arguments.get(1), arguments.get(2));
                yield leadsToLogin;
            }
            case "text" -> strip(body(), " \t\r\n").equals(arguments.get(0));
            case "equals" -> {
                Member member = find(arguments.subList(1, arguments.size()));
                yield member.is("string", "number", "boolean", "null") && member.text().equals(arguments.get(0));
            }
            case "present" -> !find(arguments).is("unreadable", "absent", "null");
            case "absent" -> find(arguments).is("absent");
            case "truthy" -> isTruthy(find(arguments));
            default -> find(arguments).is("string") && isTruthy(find(arguments));
        };
    }

    private static boolean isTruthy(Member member) {
        return switch (member.type()) {
            case "string" -> !member.text().isEmpty();
            case "number" -> !ZERO.matcher(member.text()).matches();
            case "boolean" -> member.text().equals("true");
            default -> member.is("object", "array");
        };
    }

    private boolean leadsTo(String host, String path, String parameter) {
        Matcher location = LOCATION.matcher(header("Location"));
        if (!location.lookingAt()) {
            return false;
        }
        String target = Objects.requireNonNullElse(location.group(1), "");
        if (target.equalsIgnoreCase(requestHeader.apply("Host").split(":", -1)[0])) {
            target = "";
        }
        return target.equalsIgnoreCase(host) && strip(location.group(2), "/").equals(path)
                && ("&" + location.group(3)).contains("&" + parameter);
    }

    private Member find(List<String> names) throws SQLException {
        if (!members.containsKey(names)) {
            String body = body();
            members.put(names, CONTAINER.matcher(body).lookingAt() ? query(body, names) : Member.UNREADABLE);
        }
        return members.get(names);
    }

    private Member query(String body, List<String> names) throws SQLException {
        Savepoint savepoint = connection.setSavepoint();
        try (PreparedStatement statement = connection.prepareStatement(FIND_MEMBER)) {
            statement.setString(1, body);
            statement.setArray(2, connection.createArrayOf("text", names.toArray()));
            try (ResultSet row = statement.executeQuery()) {
                row.next();
                return new Member(row.getString(1), row.getString(2));
            }
        } catch (SQLException error) {
            // These classes of errors say that the text is invalid, or nested too deeply.
            if (!String.valueOf(error.getSQLState()).matches("(22|54)...")) {
                throw error;
            }
            connection.rollback(savepoint);
            return Member.UNREADABLE;
        }
    }

    private String body() {
        return response.body() == null ? "" : new String(response.body(), StandardCharsets.UTF_8);
    }

    private String header(String name) {
        return Objects.requireNonNull(response.headers(), "idem: headers must be a Map, not null").entrySet().stream()
                .filter(field -> name.equalsIgnoreCase(field.getKey())).flatMap(field -> field.getValue().stream())
                .filter(Objects::nonNull).findFirst().orElse("");
    }

    private static String strip(String text, String characters) {
        int start = 0;
        int end = text.length();
        while (start < end && characters.indexOf(text.charAt(start)) >= 0) {
            start++;
        }
        while (start < end && characters.indexOf(text.charAt(end - 1)) >= 0) {
            end--;
        }
        return text.substring(start, end);
    }

    private static String digest(String claim) {
        try {
            return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(claim.getBytes(StandardCharsets.UTF_8)));
        } catch (NoSuchAlgorithmException error) {
            throw new IllegalStateException("every Java platform has SHA-256", error);
        }
    }
}
