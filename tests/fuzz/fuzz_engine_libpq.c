/*
 * The parsers of the libpq that WebAssembly has.  Input: the rest of a URI, which is also read as a driver's
 * results.  A URI that it takes means the same to the real libpq.
 */
#include <dlfcn.h>

/* NOLINTBEGIN(bugprone-suspicious-include) */
#include "../../wasm/libpq/options.c"
#include "../../wasm/libpq/result.c"
/* NOLINTEND(bugprone-suspicious-include) */

#include "fuzz.h"

struct process process = {.driver_options = "dbname user password sslmode options",
                          .why_no_option = "is rare"};

struct real_option {
	char *keyword, *variable, *compiled, *val, *label, *mark;
	int size;
};

static void
compare_with_libpq(const char *uri, const PQconninfoOption *ours)
{
	static struct real_option *(*parse)(const char *uri, char **ret_error);
	static void (*release)(struct real_option * options);
	struct real_option *real;

	if (parse == NULL) {
		void *libpq = dlopen("libpq.so.5", RTLD_NOW | RTLD_LOCAL);

		require(libpq != NULL);
		*(void **)&parse = dlsym(libpq, "PQconninfoParse");
		*(void **)&release = dlsym(libpq, "PQconninfoFree");
	}
	real = parse(uri, NULL);
	require(real != NULL);
	/* libpq lets an empty value replace an earlier one. */
	for (const struct real_option *each = real; each->keyword != NULL; each++)
		require((each->val != NULL && each->val[0] == '\0') ||
		        strcmp(options_get(ours, each->keyword), each->val != NULL ? each->val : "") == 0);
	release(real);
}

static void
read_as_uri(const uint8_t *data, size_t size)
{
	char uri[4096], *error;
	PQconninfoOption *options;

	(void)snprintf(uri, sizeof uri, "postgres://%.*s", (int)size, (const char *)data);
	options = PQconninfoParse(uri, &error);
	require((options == NULL) != (error == NULL));
	if (options != NULL && strchr(uri, ' ') == NULL) /* libpq 18 trims spaces */
		compare_with_libpq(uri, options);
	PQconninfoFree(options);
	free(error);
}

static void
read_as_results(struct idem_bytes in)
{
	PGresult *result;

	while (in.len > 0 && (result = result_read(&in)) != NULL) {
		require_readable(PQresultErrorMessage(result), strlen(PQresultErrorMessage(result)));
		(void)PQfnumber(result, "name");
		for (int row = 0; row <= PQntuples(result); row++)
			for (int field = 0; field <= PQnfields(result); field++)
				require(PQgetvalue(result, row, field)[PQgetlength(result, row, field)] ==
				        '\0');
		PQclear(result);
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	read_as_uri(data, size);
	read_as_results((struct idem_bytes){data, size});
	return 0;
}
