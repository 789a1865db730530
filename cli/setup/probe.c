/* Reaches the API and the issuer as a gateway would. */
#include "setup/probe.h"

#include <stdlib.h>
#include <string.h>

#include "base/ascii.h"
#include "base/bytes.h"
#include "base/utf8.h"
#include "http/probe.h"
#include "io/jwks_download.h"
#include "io/libcurl.h"
#include "io/text.h"

#define BODY_MAX ((size_t)1024 * 1024) /* the same limit as for the module's whoami */
#define SHOWN_MAX 300
#define MADE_UP_PATH "/idem-probe/no/such/path"

struct transfer {
	CURL *curl;
	struct curl_slist *headers, *connect_to;
	char error[CURL_ERROR_SIZE];
	char *body;
	size_t len;
};

const char *
probe_show(struct idem_bytes text)
{
	char *copy = pool_alloc(SHOWN_MAX + 1);

	(void)idem_utf8_show(text, copy, SHOWN_MAX + 1);
	return copy;
}

static size_t
receive(char *data, size_t size, size_t count, void *self)
{
	struct transfer *transfer = self;
	size_t len = size * count;

	if (len > BODY_MAX - transfer->len)
		return 0;
	memcpy(transfer->body + transfer->len, data, len);
	transfer->len += len;
	return len;
}

static void
append(struct curl_slist **list, const char *line)
{
	*list = curl_slist_append(*list, line);
	if (*list == NULL)
		exit_without_memory();
}

static void
add_headers(struct transfer *transfer, const struct serve *serve, const struct probe_request *request)
{
	if (serve->upstream_host != NULL)
		append(&transfer->headers, pool_printf("Host: %s", serve->upstream_host));
	else if (request->host != NULL)
		append(&transfer->headers, pool_printf("Host: %s", request->host));
	if (request->is_trial) {
		append(&transfer->headers, "Accept:"); /* removes libcurl's own */
		append(&transfer->headers, "User-Agent: idem-probe");
	} else {
		append(&transfer->headers, "Accept: application/json, */*;q=0.1");
		append(&transfer->headers, "X-Requested-With: XMLHttpRequest");
	}
	append(&transfer->headers,
	       request->as_https ? "X-Forwarded-Proto: https" : "X-Forwarded-Proto: http");
	for (size_t i = 0; request->headers != NULL && i < request->headers->count; i++)
		append(&transfer->headers, request->headers->all[i]);
}

/*
 * libcurl verifies the certificate against the host in the URL.  So the URL gets the certificate's name, and
 * the server's address is set separately.
 */
static bool
set_address(struct transfer *transfer, const struct serve *serve, const struct probe_request *request)
{
	struct serve_server server = serve_server_of(request->upstream);
	struct serve_upstream upstream;
	bool is_socket = server.port[0] == '\0';
	const char *name = is_socket ? "localhost" : server.text, *url;

	if (!serve_read_upstream(request->upstream, &upstream))
		return false;
	if (server.tls && serve->upstream_name != NULL)
		name = serve->upstream_name;
	else if (server.tls && !server.named && serve->upstream_host != NULL)
		name = serve->upstream_host;
	url = pool_printf("%s://%s%.*s%s", server.tls ? "https" : "http", name, (int)upstream.path_len,
	                  upstream.path, request->path != NULL ? request->path : "/");
	if (curl_easy_setopt(transfer->curl, CURLOPT_URL, url) != CURLE_OK ||
	    curl_easy_setopt(transfer->curl, CURLOPT_CONNECT_ONLY, (long)upstream.grpc) != CURLE_OK)
		return false;
	if (is_socket)
		return curl_easy_setopt(transfer->curl, CURLOPT_UNIX_SOCKET_PATH,
		                        server.host + strlen("unix:")) == CURLE_OK;
	append(&transfer->connect_to, pool_printf("::%s", server.text));
	return curl_easy_setopt(transfer->curl, CURLOPT_CONNECT_TO, transfer->connect_to) == CURLE_OK;
}

static bool
configure(struct transfer *transfer, const struct probe_request *request)
{
	CURL *curl = transfer->curl;

	return curl_easy_setopt(curl, CURLOPT_PROXY, "") == CURLE_OK && /* nginx uses none */
	       curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_NOBODY, (long)(request->path == NULL)) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_HTTPHEADER, transfer->headers) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_WRITEDATA, transfer) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, transfer->error) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)request->timeout_ms) == CURLE_OK;
}

static const char *
copy_header(CURL *curl, const char *name)
{
	struct curl_header *header;

	if (name == NULL || curl_easy_header(curl, name, 0, CURLH_HEADER, -1, &header) != CURLHE_OK ||
	    header->amount != 1)
		return NULL;
	return pool_printf("%s", header->value);
}

static const char *
list_servers(CURL *curl)
{
	struct curl_header *header = NULL;
	const char *list = "";

	while ((header = curl_easy_nextheader(curl, CURLH_HEADER, -1, header)) != NULL)
		if (strcasecmp(header->name, "Server") == 0 || strcasecmp(header->name, "Via") == 0)
			list = pool_printf("%.*s %s", SHOWN_MAX, list, header->value);
	return list;
}

static CURLcode
read_response(const struct transfer *transfer, const char *wanted_header, struct probe_response *response)
{
	const char *location = copy_header(transfer->curl, "Location");

	*response = (struct probe_response){.body = {transfer->body, transfer->len}};
	response->header = copy_header(transfer->curl, wanted_header);
	response->servers = list_servers(transfer->curl);
	if (location != NULL)
		response->location = probe_show((struct idem_bytes){location, strcspn(location, "?#")});
	return curl_easy_getinfo(transfer->curl, CURLINFO_RESPONSE_CODE, &response->status);
}

/* Tells whether nginx would see from the response that its connection ends. */
static bool
announces_close(CURL *curl)
{
	struct curl_header *header = NULL;
	long version;

	while ((header = curl_easy_nextheader(curl, CURLH_HEADER, -1, header)) != NULL)
		if (strcasecmp(header->name, "Connection") == 0 &&
		    idem_ascii_contains(idem_bytes_of(header->value), "close"))
			return true;
	return curl_easy_getinfo(curl, CURLINFO_HTTP_VERSION, &version) == CURLE_OK &&
	       version == CURL_HTTP_VERSION_1_0;
}

/*
 * Repeats the request, to test whether the connection can be reused.  libcurl reconnects if the connection
 * has been closed, or breaks before the second response.
 */
static CURLcode
send_again(struct transfer *transfer, struct probe_response *response)
{
	long connects = 0;
	CURLcode code;

	transfer->len = 0;
	code = curl_easy_perform(transfer->curl);
	if (code == CURLE_OK)
		code = curl_easy_getinfo(transfer->curl, CURLINFO_NUM_CONNECTS, &connects);
	response->body.len = transfer->len;
	response->has_reconnected = connects > 0;
	return code;
}

static const char *
find_cure(CURLcode code)
{
	if (code == CURLE_PEER_FAILED_VERIFICATION)
		return "set upstream-ca to the API's certificate authority, or upstream-name to the name in "
		       "the API's certificate";
	if (code == CURLE_WRITE_ERROR)
		return "choose a route whose answer is below 1 MB";
	return "start the API, or correct the URL";
}

bool
probe_send(struct findings *findings, const struct serve *serve, const struct probe_request *request,
           struct probe_response *ret_response)
{
	struct transfer transfer = {.curl = libcurl_open(serve->upstream_ca),
	                            .body = pool_alloc(BODY_MAX + 1)};
	CURLcode code = CURLE_FAILED_INIT;

	add_headers(&transfer, serve, request);
	if (transfer.curl != NULL && set_address(&transfer, serve, request) && configure(&transfer, request))
		code = curl_easy_perform(transfer.curl);
	/*
	 * The response to a health probe may have any size, so a body larger than BODY_MAX is not a failure
	 * there.
	 */
	if (code == CURLE_OK || (code == CURLE_WRITE_ERROR && request->is_trial))
		code = read_response(&transfer, request->wanted_header, ret_response);
	if (code == CURLE_OK && request->tries_reuse && !announces_close(transfer.curl))
		code = send_again(&transfer, ret_response);
	if (code != CURLE_OK && !request->is_trial)
		found_problem(findings, find_cure(code), "no answer from the API at %s: %s",
		              request->upstream,
		              transfer.error[0] != '\0' ? transfer.error : curl_easy_strerror(code));
	curl_easy_cleanup(transfer.curl);
	curl_slist_free_all(transfer.headers);
	curl_slist_free_all(transfer.connect_to);
	return code == CURLE_OK;
}

bool
probe_try(const struct serve *serve, const char *host, const char *path, struct probe_response *ret_response)
{
	const struct probe_request request = {.upstream = serve->upstreams.all[0],
	                                      .host = host,
	                                      .path = path,
	                                      .is_trial = true,
	                                      .as_https = true,
	                                      .timeout_ms = IDEM_PROBE_TIMEOUT_MS};

	return probe_send(NULL, serve, &request, ret_response);
}

static bool
is_same(struct text one, struct text other)
{
	return one.len == other.len && memcmp(one.data, other.data, one.len) == 0;
}

bool
probe_is_catch_all(const struct serve *serve, const char *host, const struct probe_response *response)
{
	struct probe_response first, second;

	if (!probe_try(serve, host, MADE_UP_PATH, &first) || first.status != 200)
		return false;
	if (response == NULL)
		return true;
	if (response->status != 200 || !probe_try(serve, host, MADE_UP_PATH "-2", &second))
		return false;
	if (is_same(first.body, second.body))
		return is_same(first.body, response->body);
	/*
	 * Two made-up paths got different bodies, perhaps because the page contains its path or a token.  So
	 * only the sizes can be compared.
	 */
	return response->body.len < 2 * first.body.len && first.body.len < 2 * response->body.len;
}

enum probe_reuse
probe_try_reuse(const struct serve *serve, const char *host, uint64_t timeout_ms)
{
	struct probe_request request = {.host = host,
	                                .is_trial = true,
	                                .as_https = true,
	                                .tries_reuse = true,
	                                .timeout_ms = timeout_ms};
	enum probe_reuse reuse = REUSE_IS_SAFE;

	if (strncmp(serve->upstreams.all[0], "grpc", 4) == 0)
		return REUSE_IS_SAFE;
	for (size_t i = 0; i < serve->upstreams.count; i++) {
		struct probe_response response;

		request.upstream = serve->upstreams.all[i];
		request.path = NULL;
		if (probe_send(NULL, serve, &request, &response) && !response.has_reconnected)
			continue;
		/*
		 * Tries again with GET.  The HEAD may have spoiled the connection, because some servers
		 * wrongly answer it with a body.
		 */
		request.path = MADE_UP_PATH;
		if (!probe_send(NULL, serve, &request, &response))
			reuse = REUSE_IS_UNKNOWN;
		else if (response.has_reconnected)
			return REUSE_FAILS;
	}
	return reuse;
}

/*
 * Tells whether the API redirects plain HTTP to HTTPS.  A redirect that an HTTPS request gets too, such as
 * one to a login page, does not count.
 */
static bool
demands_https(struct findings *findings, const struct serve *serve, struct probe_request request,
              const struct probe_response *plain)
{
	struct probe_response secure;

	if (request.as_https || plain->location == NULL || strncasecmp(plain->location, "https://", 8) != 0)
		return false;
	request.as_https = true;
	return probe_send(findings, serve, &request, &secure) &&
	       (secure.location == NULL || strcmp(secure.location, plain->location) != 0);
}

bool
probe_may_need_host(const struct probe_response *response)
{
	return response->status == 400 || response->status == 421;
}

bool
probe_api(struct findings *findings, const struct serve *serve, uint64_t timeout_ms)
{
	bool answers = probe_api_as(findings, serve, NULL, timeout_ms);

	destination_show(findings, serve);
	return answers;
}

bool
probe_api_as(struct findings *findings, const struct serve *serve, const char *host, uint64_t timeout_ms)
{
	struct probe_request request = {.host = host,
	                                .as_https = serve->trusted.count > 0 || serve->tls_cert != NULL,
	                                .timeout_ms = timeout_ms};
	unsigned problems = findings->problems;

	for (size_t i = 0; i < serve->upstreams.count; i++) {
		struct probe_response response;

		request.upstream = serve->upstreams.all[i];
		if (!probe_send(findings, serve, &request, &response))
			continue;
		if (demands_https(findings, serve, request, &response))
			found_problem(findings,
			              "set trusted-proxy to the network of the load balancer that terminates "
			              "TLS, or give Idem a tls-cert",
			              "the API redirects plain HTTP to HTTPS, so every request would loop");
		else if (probe_may_need_host(&response))
			found_warning(
				findings,
				"the API may accept only its public name: pass that to \"idem setup\" as "
				"--host; behind a load balancer that terminates TLS, set trusted-proxy",
				"the API at %s answers %ld, so its routes and redirects cannot be checked",
				request.upstream, response.status);
		else if (response.status >= 502 && response.status <= 504)
			found_warning(findings, "check that it is running", "the API at %s answers %ld",
			              request.upstream, response.status);
		else
			found_ok(findings, "the API at %s answers", request.upstream);
	}
	return findings->problems == problems;
}

static struct idem_keyset *
parse_keys(struct idem_bytes text, char why[JWKS_WHY_LEN])
{
	struct idem_keyset *set;

	return idem_keyset_parse(text, why, &set) == IDEM_OK ? set : NULL;
}

static struct idem_keyset *
download_keys(const char *url, const char *issuer, const char *ca_file, char why[JWKS_WHY_LEN])
{
	struct jwks_download *download = jwks_download_start(url, issuer, ca_file, NULL);
	enum jwks_result result = JWKS_PENDING;
	struct idem_keyset *set = NULL;

	while (download != NULL && result == JWKS_PENDING)
		result = jwks_download_step(download, 1000, why);
	if (result == JWKS_UPDATED)
		set = parse_keys(jwks_download_text(download), why);
	jwks_download_free(download);
	return set;
}

static struct idem_keyset *
read_keys(const char *path, char why[JWKS_WHY_LEN])
{
	size_t len;
	char *text = read_file(path, 2 * (size_t)IDEM_KEYSET_MAX_BYTES,
	                       "the file is too large to be a key set", &len);
	struct idem_keyset *set = text != NULL ? parse_keys((struct idem_bytes){text, len}, why) : NULL;

	free(text);
	return set;
}

struct idem_keyset *
probe_keys(struct findings *findings, const struct serve *serve, const char *source, const char *issuer)
{
	char why[JWKS_WHY_LEN] = "the reason is above";
	struct idem_keyset *set = jwks_is_url(source) ? download_keys(source, issuer, serve->jwks_ca, why)
	                                              : read_keys(source, why);

	if (set == NULL)
		found_problem(findings, NULL, "no signing keys from %s: %s", PUBLIC_ADDRESS(source), why);
	else
		found_ok(findings, "the issuer has signing keys (%zu) at %s", set->usable,
		         PUBLIC_ADDRESS(source));
	return set;
}

bool
probe_issuer(struct findings *findings, const struct serve *serve)
{
	unsigned problems = findings->problems;

	for (size_t i = 0; i < serve->jwks_urls.count; i++) {
		const char *url = serve->jwks_urls.all[i];

		idem_keyset_free(probe_keys(findings, serve, url,
		                            lookup_get(&serve->issuer_of_url, url, strlen(url))));
	}
	return findings->problems == problems;
}
