/* The options of a connection, as libpq reads them from a URI and from the environment. */
#include "options.h"

#include "../../src/base/bytes.h"
#include "../../src/stores/options.h"
#include "../../src/stores/report.h"
#include "../process.h"

/*
 * The options of libpq 17.  If neither this C code nor the host program's PostgreSQL driver supports an
 * option, setting it is an error, whether in the URI or in the environment variable listed here.  Ignoring
 * the variable could select another server, or weaken the checks of the server.
 */
static const struct option {
	const char *name, *variable;
	bool is_for_engine; /* the option is handled in this C code, so it works with any PostgreSQL driver */
} known[] = {
	{"host", "PGHOST", true},
	{"hostaddr", "PGHOSTADDR", true},
	{"port", "PGPORT", true},
	{"target_session_attrs", "PGTARGETSESSIONATTRS", true},
	{"connect_timeout", NULL, true},
	{"replication", NULL, true},
	{"application_name", "PGAPPNAME", false},
	{"channel_binding", "PGCHANNELBINDING", false},
	{"client_encoding", NULL, false},
	{"dbname", "PGDATABASE", false},
	{"fallback_application_name", NULL, false},
	{"gssdelegation", NULL, false},
	{"gssencmode", "PGGSSENCMODE", false},
	{"gsslib", NULL, false},
	{"keepalives", NULL, false},
	{"keepalives_count", NULL, false},
	{"keepalives_idle", NULL, false},
	{"keepalives_interval", NULL, false},
	{"krbsrvname", NULL, false},
	{"options", "PGOPTIONS", false},
	{"passfile", "PGPASSFILE", false},
	{"password", "PGPASSWORD", false},
	{"require_auth", "PGREQUIREAUTH", false},
	{"requirepeer", "PGREQUIREPEER", false},
	{"requiressl", "PGREQUIRESSL", false},
	{"service", "PGSERVICE", false},
	{"ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", false},
	{"ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", false},
	{"sslcert", "PGSSLCERT", false},
	{"sslcertmode", "PGSSLCERTMODE", false},
	{"sslcompression", NULL, false},
	{"sslcrl", "PGSSLCRL", false},
	{"sslcrldir", "PGSSLCRLDIR", false},
	{"sslkey", "PGSSLKEY", false},
	{"sslmode", "PGSSLMODE", false},
	{"sslnegotiation", "PGSSLNEGOTIATION", false},
	{"sslpassword", NULL, false},
	{"sslrootcert", "PGSSLROOTCERT", false},
	{"sslsni", "PGSSLSNI", false},
	{"tcp_user_timeout", NULL, false},
	{"user", "PGUSER", false},
};

#define KNOWN_COUNT (sizeof known / sizeof *known)

/*
 * The state of option parsing.  "why" is an error message, which stores/postgres/uri.c may hide from the
 * user.
 */
struct reading {
	PQconninfoOption *options;
	char why[WHY_MAX]; /* the first thing that was wrong */
};

/* Returns KNOWN_COUNT if there is no such option. */
static size_t
find_option(const char *name)
{
	size_t i = 0;

	while (i < KNOWN_COUNT && strcmp(known[i].name, name) != 0)
		i++;
	return i;
}

bool
options_suit_driver(const char *name)
{
	for (struct idem_bytes rest = idem_bytes_of(process.driver_options); rest.len > 0;)
		if (idem_bytes_is(idem_bytes_split(&rest, ' '), name))
			return true;
	return false;
}

static bool
is_honoured(const struct option *option)
{
	return option->is_for_engine || options_suit_driver(option->name);
}

const char *
options_get(const PQconninfoOption *options, const char *name)
{
	const char *value = options[find_option(name)].val;

	return value != NULL ? value : "";
}

/* ---- the array ---- */

static PQconninfoOption *
make_options(void)
{
	PQconninfoOption *options = calloc(KNOWN_COUNT + 1, sizeof *options);

	if (options == NULL)
		return NULL;
	for (size_t i = 0; i < KNOWN_COUNT; i++)
		options[i].keyword = (char *)known[i].name;
	options[find_option("port")].compiled = DEFAULT_PORT;
	return options;
}

void
PQconninfoFree(PQconninfoOption *options)
{
	for (size_t i = 0; options != NULL && i < KNOWN_COUNT; i++)
		free(options[i].val);
	free(options);
}

PQconninfoOption *
options_copy(const PQconninfoOption *options)
{
	PQconninfoOption *copy = make_options();

	for (size_t i = 0; copy != NULL && i < KNOWN_COUNT; i++) {
		if (options[i].val == NULL)
			continue;
		copy[i].val = strdup(options[i].val);
		if (copy[i].val == NULL) {
			PQconninfoFree(copy);
			return NULL;
		}
	}
	return copy;
}

/* ---- values ---- */

#define REFUSE(reading, ...)                                                                                 \
	((reading)->why[0] == '\0' ? (void)snprintf((reading)->why, WHY_MAX, __VA_ARGS__) : (void)0)

/* Returns a string that the caller frees, or NULL after noting an error in reading->why. */
static char *
copy_value(struct reading *reading, struct idem_bytes text, bool is_encoded)
{
	char *value = strndup(text.len > 0 ? text.data : "", text.len);

	if (value == NULL) {
		REFUSE(reading, "out of memory");
	} else if (is_encoded && !idem_percent_decode(value)) {
		REFUSE(reading, "invalid percent-encoding");
		free(value);
		return NULL;
	}
	return value;
}

/* An empty value changes nothing. */
static void
set_option(struct reading *reading, const char *name, struct idem_bytes text, bool is_encoded)
{
	PQconninfoOption *option = &reading->options[find_option(name)];

	if (text.len == 0 || option->keyword == NULL)
		return;
	free(option->val);
	option->val = copy_value(reading, text, is_encoded);
}

/* ---- URIs ---- */

static bool
contains(struct idem_bytes text, char c)
{
	return text.len > 0 && memchr(text.data, c, text.len) != NULL;
}

/*
 * Splits "host:port" or "[address]:port", and leaves the port in *text.  Returns false if the text has
 * neither form.
 */
static bool
split_host(struct idem_bytes *text, struct idem_bytes *ret_host)
{
	if (text->len == 0 || *(const char *)text->data != '[') {
		*ret_host = idem_bytes_split(text, ':');
		return !contains(*ret_host, '[');
	}
	if (!contains(*text, ']'))
		return false;
	(void)idem_bytes_take(text, 1);
	*ret_host = idem_bytes_split(text, ']');
	return ret_host->len > 0 && idem_bytes_split(text, ':').len == 0;
}

/* Turns "a:1,b:2" into the lists "a,b" and "1,2". */
static void
read_hosts(struct reading *reading, struct idem_bytes text)
{
	struct idem_writer hosts = {0}, ports = {0};
	bool has_more;

	do {
		struct idem_bytes host = {0}, port;

		has_more = contains(text, ',');
		port = idem_bytes_split(&text, ',');
		if (!split_host(&port, &host))
			REFUSE(reading, "invalid host");
		idem_wire_write_raw(&hosts, host.data, host.len);
		idem_wire_write_raw(&hosts, ",", has_more);
		idem_wire_write_raw(&ports, port.data, port.len);
		idem_wire_write_raw(&ports, ",", has_more);
	} while (has_more);
	if (hosts.failed || ports.failed)
		REFUSE(reading, "out of memory");
	set_option(reading, "host", (struct idem_bytes){hosts.bytes, hosts.len}, true);
	set_option(reading, "port", (struct idem_bytes){ports.bytes, ports.len}, true);
	free(hosts.bytes);
	free(ports.bytes);
}

static void
read_parameter(struct reading *reading, struct idem_bytes text)
{
	bool has_value = contains(text, '=');
	char *name = copy_value(reading, idem_bytes_split(&text, '='), true);

	if (name == NULL)
		return;
	if (!has_value)
		REFUSE(reading, "missing key/value separator");
	else if (contains(text, '='))
		REFUSE(reading, "extra key/value separator \"=\" in URI query parameter: \"%s\"", name);
	else if (strcmp(name, "ssl") == 0 && idem_bytes_is(text, "true"))
		set_option(reading, "sslmode", idem_bytes_of("require"), false);
	else if (find_option(name) == KNOWN_COUNT)
		REFUSE(reading, "invalid URI query parameter: \"%s\"", name);
	else if (!is_honoured(&known[find_option(name)]))
		REFUSE(reading, "invalid URI query parameter: \"%s\" %s", name, process.why_no_option);
	else
		set_option(reading, name, text, true);
	free(name);
}

static void
read_uri(struct reading *reading, const char *uri)
{
	const char *start = strstr(uri, "://");
	struct idem_bytes rest, path;

	if (start == NULL) {
		REFUSE(reading, "invalid scheme");
		return;
	}
	start += strlen("://");
	rest = idem_bytes_of(start);
	if (start[strcspn(start, "@/")] == '@') {
		struct idem_bytes login = idem_bytes_split(&rest, '@');

		set_option(reading, "user", idem_bytes_split(&login, ':'), true);
		set_option(reading, "password", login, true);
	}
	path = idem_bytes_split(&rest, '?');
	read_hosts(reading, idem_bytes_split(&path, '/'));
	set_option(reading, "dbname", path, true);
	while (rest.len > 0)
		read_parameter(reading, idem_bytes_split(&rest, '&'));
}

PQconninfoOption *
PQconninfoParse(const char *uri, char **ret_error)
{
	struct reading reading = {.options = make_options()};

	*ret_error = NULL;
	if (reading.options == NULL)
		return NULL;
	read_uri(&reading, uri);
	if (reading.why[0] == '\0')
		return reading.options;
	*ret_error = strdup(reading.why);
	PQconninfoFree(reading.options);
	return NULL;
}

/* ---- the environment ---- */

static struct idem_bytes
find_variable(const char *name)
{
	for (size_t i = 0; name != NULL && i < process.variables.count; i++)
		if (idem_bytes_is(process.variables.all[i].name, name))
			return process.variables.all[i].value;
	return (struct idem_bytes){0};
}

static bool
uses_service(const PQconninfoOption *options)
{
	return options_suit_driver("service") &&
	       (options_get(options, "service")[0] != '\0' || find_variable("PGSERVICE").len > 0);
}

/*
 * Fills in unset options from the environment variables, unless a PostgreSQL service is named.  A service
 * file takes precedence over the variables, and only the host program's PostgreSQL driver reads that file.
 * So in that case, the driver applies the variables itself.
 */
static void
read_variables(struct reading *reading)
{
	bool is_left_to_driver = uses_service(reading->options);

	for (size_t i = 0; i < KNOWN_COUNT; i++) {
		struct idem_bytes value = find_variable(known[i].variable);

		if (value.len > 0 && !is_honoured(&known[i]))
			REFUSE(reading, "the variable %s %s: unset it", known[i].variable,
			       process.why_no_option);
		else if (reading->options[i].val == NULL && !is_left_to_driver)
			set_option(reading, known[i].name, value, false);
	}
}

PQconninfoOption *
options_gather(const char *const *names, const char *const *values, char *why, size_t cap)
{
	struct reading reading = {.options = make_options()};

	if (reading.options == NULL)
		return NULL;
	for (size_t i = 0; names[i] != NULL; i++)
		if (strcmp(names[i], "dbname") == 0 && values[i] != NULL)
			read_uri(&reading, values[i]);
		else
			set_option(&reading, names[i], idem_bytes_of(values[i]), false);
	read_variables(&reading);
	(void)snprintf(why, cap, "%s", reading.why);
	return reading.options;
}
