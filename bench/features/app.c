/* The API of README.md on libmicrohttpd, with a thread for each connection: app PORT */
#include <arpa/inet.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <idem/microhttpd.h>

#define LINE_SIZE 128

static char why[1024] = "cannot start the server";
static atomic_long executions;

/* Returns the length, and the caller frees *ret_json.  Returns 0 if there is no memory. */
static size_t
make_receipt(size_t lines, char **ret_json)
{
	char *json = malloc(LINE_SIZE * (lines + 1));
	int len;

	if (json == NULL)
		return 0;
	len = snprintf(json, LINE_SIZE, "{\"id\":%ld,\"lines\":[", ++executions);
	for (size_t n = 0; n < lines; n++)
		len += snprintf(
			json + len, LINE_SIZE,
			"%s{\"number\":%zu,\"sku\":\"SKU-%06zu\",\"text\":\"Blue cotton shirt, size M, "
			"with a pocket\",\"net\":%zu.99}",
			n > 0 ? "," : "", n, n * 7919 % 1000000, 19 + n);
	len += snprintf(json + len, 3, "]}");
	*ret_json = json;
	return (size_t)len;
}

static enum MHD_Result
respond(struct MHD_Connection *connection, struct idem_mhd_reply *reply, char *body, size_t len)
{
	struct MHD_Response *response;
	enum MHD_Result result;

	if (reply != NULL)
		return idem_mhd_queue(reply, 200, body, len);
	response = MHD_create_response_from_buffer(len, body, MHD_RESPMEM_MUST_COPY);
	if (response == NULL)
		return MHD_NO;
	result = MHD_queue_response(connection, 200, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result
handle(void *cls, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
       const char *data, size_t *data_len, void **request, struct idem_mhd_reply *reply)
{
	const char *kb = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "kb");
	char count[32], *json;
	enum MHD_Result result;
	size_t len;

	(void)cls, (void)version, (void)data;
	if (*request == NULL || *data_len > 0) {
		*request = connection;
		*data_len = 0;
		return MHD_YES;
	}
	if (strcmp(method, "GET") == 0)
		return respond(connection, reply, count,
		               (size_t)snprintf(count, sizeof count, "%ld", executions));
	if (strcmp(url, "/slow") == 0)
		(void)usleep(20000);
	len = make_receipt(kb != NULL ? 10 * strtoul(kb, NULL, 10) : 0, &json);
	if (len == 0)
		return MHD_NO;
	result = respond(connection, reply, json, len);
	free(json);
	return result;
}

static enum MHD_Result
handle_bare(void *cls, struct MHD_Connection *connection, const char *url, const char *method,
            const char *version, const char *data, size_t *data_len, void **request)
{
	return handle(cls, connection, url, method, version, data, data_len, request, NULL);
}

static bool
start(uint16_t port, const char *store)
{
	static const char *const routes[] = {"POST /orders", "POST /slow", "POST /uploads max-body=16m",
	                                     "POST /hooks contract=stripe-webhooks",
	                                     "POST /checkouts contract=checkout key=$cookie_cart"};
	const unsigned flags = MHD_USE_AUTO_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION;
	const struct sockaddr_in address = {
		.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	struct idem_mhd_settings settings;
	struct idem_mhd *mhd;
	struct idem *idem;

	if (*store == '\0')
		return MHD_start_daemon(flags, 0, NULL, NULL, handle_bare, NULL, MHD_OPTION_SOCK_ADDR,
		                        &address, MHD_OPTION_END) != NULL;
	idem_mhd_settings_init(&settings);
	settings.handler = handle;
	if (idem_open(store, NULL, &idem, why, sizeof why) != IDEM_OK ||
	    idem_mhd_new(idem, &settings, &mhd) != IDEM_OK)
		return false;
	for (size_t n = 0; n < sizeof routes / sizeof *routes; n++)
		if (idem_mhd_route(mhd, routes[n], why, sizeof why) != IDEM_OK)
			return false;
	return MHD_start_daemon(flags, 0, NULL, NULL, idem_mhd_handle, mhd, MHD_OPTION_SOCK_ADDR, &address,
	                        MHD_OPTION_ARRAY, idem_mhd_options(mhd), MHD_OPTION_END) != NULL;
}

int
main(int argc, char **argv)
{
	const char *store = getenv("STORE");

	if (argc != 2 || store == NULL || !start((uint16_t)strtoul(argv[1], NULL, 10), store)) {
		(void)fprintf(stderr, "%s\n", argc != 2 || store == NULL ? "usage: STORE=URI app PORT" : why);
		return 1;
	}
	(void)pause();
	return 0;
}
