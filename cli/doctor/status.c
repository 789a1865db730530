/* idem doctor: what a gateway's status page reports. */
#include <string.h>

#include <openssl/err.h>
#include <openssl/http.h>

#include "doctor/doctor.h"
#include "doctor/tokens.h"
#include "io/libcurl.h"
#include "io/pool.h"

#define STATUS_MAX_BYTES ((size_t)16 << 20)
/* Warn of lost keys for one day, as the status page does. */
#define LOSS_SHOWN_MS 86400000

struct download {
	BIO *body;
	time_t deadline;
};

static size_t
read_body(void *buffer, size_t cap, void *data)
{
	const struct download *download = data;
	size_t len;

	while (!BIO_read_ex(download->body, buffer, cap, &len))
		if (!BIO_should_retry(download->body) ||
		    BIO_wait(download->body, download->deadline, 10) != 1)
			return 0;
	return len;
}

/* Downloads the status page as JSON.  Returns NULL on failure, and OpenSSL's error queue may then say why. */
static json_t *
get_status(const char *url, uint64_t timeout_ms)
{
	int seconds = timeout_ms < 3600000 ? (int)(timeout_ms / 1000) + 1 : 3600;
	struct download download = {.deadline = time(NULL) + seconds};
	CONF_VALUE accept = {.name = "Accept", .value = "application/json"};
	STACK_OF(CONF_VALUE) *fields = sk_CONF_VALUE_new_null();
	json_t *status = NULL;

	/* The empty proxy overrides http_proxy of the environment. */
	if (fields != NULL && sk_CONF_VALUE_push(fields, &accept) > 0)
		download.body = OSSL_HTTP_get(url, "", NULL, NULL, NULL, NULL, NULL, 0, fields, NULL, 0,
		                              STATUS_MAX_BYTES, seconds);
	if (download.body != NULL)
		status = json_load_callback(read_body, &download, JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL,
		                            NULL);
	BIO_free_all(download.body);
	sk_CONF_VALUE_free(fields);
	return status;
}

static const char *
why_no_status(const json_t *body)
{
	const char *detail = "";
	unsigned long error = ERR_peek_error_data(&detail, NULL);
	const char *reason =
		ERR_SYSTEM_ERROR(error) ? strerror(ERR_GET_REASON(error)) : ERR_reason_error_string(error);

	/* OpenSSL repeats a refused connection until the deadline, and then reports only a timeout. */
	if (ERR_GET_LIB(error) == ERR_LIB_BIO && ERR_GET_REASON(error) == BIO_R_CONNECT_TIMEOUT)
		return "the connection was refused or timed out";
	/* OpenSSL 3.0 fails at a 401, whereas 3.5 returns its body. */
	if (strncmp(detail, "code=401", 8) == 0 || json_integer_value(json_object_get(body, "status")) == 401)
		return "that URL asks for a credential, which the doctor does not send; it may be the admin "
		       "API instead of the status page";
	return error != 0 && reason != NULL ? reason : "the response is not Idem's status in JSON";
}

static void
check_outage(struct findings *findings, const json_t *store)
{
	if (json_is_false(json_object_get(store, "up"))) {
		findings->unusable++;
		found_problem(findings, "the gateway's error log says why, as does \"idem doctor STORE\"",
		              "the store is down, so guarded requests get 503 by default");
	} else if (json_is_true(json_object_get(store, "full"))) {
		findings->unusable++;
		found_problem(findings, "enlarge it, or lower the ttl",
		              "the store is full, and refuses new keys");
	}
}

static void
check_losses(struct findings *findings, const json_t *store, json_int_t now_ms)
{
	const char *eviction = json_string_value(json_object_get(store, "eviction"));
	json_t *losses = json_object_get(store, "losses");

	for (void *each = json_object_iter(losses); each != NULL;
	     each = json_object_iter_next(losses, each)) {
		json_int_t age_ms = now_ms - json_integer_value(json_object_iter_value(each));

		if (age_ms < LOSS_SHOWN_MS)
			found_warning(findings,
			              "retries of those keys are executed again (docs/operate/redis.md)",
			              "the store may have lost keys %lld min ago: %s",
			              (long long)age_ms / 60000, json_object_iter_key(each));
	}
	if (eviction != NULL && strcmp(eviction, "possible") == 0)
		found_warning(findings, "set its maxmemory-policy to noeviction",
		              "the server evicts keys when it is short of memory");
}

/*
 * Reports the outages of all stores before any lost keys, because operators often run the doctor during an
 * outage.
 */
static void
check_stores(struct findings *findings, const json_t *status)
{
	const json_t *stores = json_object_get(status, "stores");

	for (size_t i = 0; i < json_array_size(stores); i++) {
		findings->name = json_string_value(json_object_get(json_array_get(stores, i), "store"));
		check_outage(findings, json_array_get(stores, i));
	}
	for (size_t i = 0; i < json_array_size(stores); i++) {
		findings->name = json_string_value(json_object_get(json_array_get(stores, i), "store"));
		check_losses(findings, json_array_get(stores, i),
		             json_integer_value(json_object_get(status, "time")));
	}
	findings->name = NULL;
}

static void
check_holds(struct findings *findings, const json_t *holds)
{
	for (size_t i = 0; i < json_array_size(holds); i++) {
		const char *path;
		json_int_t age_ms;

		if (json_unpack(json_array_get(holds, i), "{s:s, s:I}", "probe", &path, "age", &age_ms) == 0)
			found_problem(
				findings,
				"start the API; if it is already running, give the probe a path that the API "
				"answers with 2xx",
				"new requests are held, because the probe %s has been failing for %lld s",
				path, (long long)age_ms / 1000 + 1);
	}
}

static void
check_backlogs(struct findings *findings, const json_t *backlogs)
{
	for (size_t i = 0; i < json_array_size(backlogs); i++) {
		json_t *backlog = json_array_get(backlogs, i);
		const char *path;
		json_int_t age_ms;

		if (json_unpack(backlog, "{s:s, s:I}", "probe", &path, "age", &age_ms) == 0)
			found_warning(findings,
			              "wait; a backlog lasts at most about as long as the outage did",
			              "new requests wait for up to %lld s, behind the backlog that grew "
			              "while the probe %s failed",
			              (long long)age_ms / 1000 + 1, path);
	}
}

void
doctor_status_page(struct findings *findings, const char *url, uint64_t timeout_ms)
{
	json_t *status = get_status(url, timeout_ms);

	if (json_is_array(json_object_get(status, "warnings"))) {
		const char *words = json_string_value(json_object_get(status, "words"));

		if (words != NULL && strcmp(words, "file") == 0)
			findings->host = IDEM_HOST_FILE;
		check_stores(findings, status);
		check_holds(findings, json_object_get(status, "holds"));
		check_backlogs(findings, json_object_get(status, "backlogs"));
		doctor_warnings_of_status(findings, status);
		if (!findings->is_of_gateway) /* check_store() of gateway.c reads the doubts itself */
			doctor_doubts_of_status(findings, status);
		doctor_tokens_of_status(findings, status);
	} else {
		findings->unusable++;
		found_problem(
			findings,
			findings->is_of_gateway
				? "check the address in the line \"status\""
				: "pass the http:// address of idempotency_status, or of idem serve --status",
			"the status page cannot be read: %s", why_no_status(status));
	}
	json_decref(status);
}

/*
 * Tests for a refused connection beforehand, because get_status() would keep trying to connect until its
 * deadline.
 */
static bool
refuses_connections(const char *url, uint64_t timeout_ms)
{
	CURL *curl = libcurl_open(NULL);
	bool refuses = curl != NULL && curl_easy_setopt(curl, CURLOPT_URL, url) == CURLE_OK &&
	               curl_easy_setopt(curl, CURLOPT_PROXY, "") == CURLE_OK &&
	               curl_easy_setopt(curl, CURLOPT_CONNECT_ONLY, 1L) == CURLE_OK &&
	               curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)timeout_ms) == CURLE_OK &&
	               curl_easy_perform(curl) == CURLE_COULDNT_CONNECT;

	curl_easy_cleanup(curl);
	return refuses;
}

void
doctor_running_gateway(struct findings *findings, const char *address, uint64_t timeout_ms)
{
	const char *url = pool_printf("http://%s/", address);

	if (strncmp(address, "unix:", 5) == 0)
		found_warning(findings, "give the status page a port on the loopback address",
		              "cannot read a status page on a Unix socket");
	else if (refuses_connections(url, timeout_ms))
		found_ok(findings, "no gateway is running at %s, so warnings about requests were not checked",
		         address);
	else
		doctor_status_page(findings, url, timeout_ms);
}
