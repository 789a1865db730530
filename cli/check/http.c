/* Sends requests with libcurl. */
#include "check/http.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/ioctl.h>

#include "base/grow.h"
#include "check/clock.h"
#include "check/mask.h"
#include "formats/events.h"
#include "io/libcurl.h"

#define BODY_MAX_MB 4
/*
 * The longest wait for the remaining racers (duplicates that are sent at once).  Without a limit, a server
 * that serves one connection at a time would block the race.
 */
#define HOLD_MS 1000
/*
 * How long the server gets to accept the connections of simultaneous duplicates, and then to read what they
 * have sent.
 */
#define ACCEPT_MS 20
#define READ_MS 50

struct transfer {
	struct batch *batch;
	const struct request *request;
	struct reply *reply;
	CURL *curl;
	struct curl_slist *headers;
	int attempts[2]; /* the latest sockets for IPv4 and IPv6, which libcurl tries side by side */
	int socket;      /* the one that connected, or -1 */
	size_t uploaded, len, capacity;
	char *body;
	uint64_t sent_ms, answered_ms; /* 0: not yet */
	bool held, done, too_long;
	char error[CURL_ERROR_SIZE];
};

struct batch {
	struct transfer transfers[RACERS];
	size_t count;
	/*
	 * What simultaneous duplicates hold back until all of them are ready.  A server looks up the key
	 * after either the headers or the body, so the duplicates are synchronized at both points.
	 */
	enum { HOLD_NOTHING, HOLD_HEADERS, HOLD_LAST_BYTE } hold;
	uint64_t hold_until_ms;
	bool all_wait, hangs_up_at_once;
	bool succeeded;
};

static bool
has_begun(const struct transfer *transfer)
{
	curl_off_t pretransfer_us = 0;

	return curl_easy_getinfo(transfer->curl, CURLINFO_PRETRANSFER_TIME_T, &pretransfer_us) == CURLE_OK &&
	       pretransfer_us > 0;
}

static bool
is_sent(const struct transfer *transfer)
{
	curl_off_t uploaded = 0;

	return has_begun(transfer) &&
	       curl_easy_getinfo(transfer->curl, CURLINFO_SIZE_UPLOAD_T, &uploaded) == CURLE_OK &&
	       (size_t)uploaded == transfer->request->body.len;
}

/* The kernel keeps a corked socket's last packet until it is uncorked or closed, for about 200 ms at most. */
static bool
cork(const struct transfer *transfer, bool on)
{
	return transfer->socket < 0 || transfer->done ||
	       setsockopt(transfer->socket, IPPROTO_TCP, TCP_CORK, &(int){on}, sizeof(int)) == 0;
}

/* ---- libcurl's callbacks ---- */

static size_t
give_body(char *buffer, size_t size, size_t count, void *data)
{
	struct transfer *transfer = data;
	size_t len = transfer->request->body.len - transfer->uploaded;

	if (len > 0 && (transfer->batch->hold == HOLD_HEADERS ||
	                (transfer->batch->hold == HOLD_LAST_BYTE && --len == 0))) {
		transfer->held = true;
		return CURL_READFUNC_PAUSE;
	}
	len = len < size * count ? len : size * count;
	memcpy(buffer, transfer->request->body.data + transfer->uploaded, len);
	transfer->uploaded += len;
	return len;
}

static size_t
take_header(char *data, size_t size, size_t count, void *context)
{
	struct transfer *transfer = context;
	struct batch *batch = transfer->batch;
	char line[2048] = {0}, *value;
	long status = 0;

	if (curl_easy_getinfo(transfer->curl, CURLINFO_RESPONSE_CODE, &status) != CURLE_OK || status < 200)
		return size * count;
	if (transfer->answered_ms == 0)
		transfer->answered_ms = clock_ms();
	for (size_t i = 0; i < batch->count && status < 400 && !batch->succeeded; i++)
		batch->transfers[i].reply->raced = has_begun(&batch->transfers[i]);
	batch->succeeded |= status < 400;

	memcpy(line, data, size * count < sizeof line ? size * count : sizeof line - 1);
	line[strcspn(line, "\r\n")] = '\0';
	value = strchr(line, ':');
	if (value == NULL)
		return size * count;
	*value++ = '\0';
	value += strspn(value, " \t");
	if (strcasecmp(line, "Location") == 0 && transfer->reply->location == NULL)
		transfer->reply->location = pool_printf("%s", value);
	else if (name_has_word(line, "replayed replay") && strcasecmp(value, "true") == 0)
		transfer->reply->marked = true;
	return size * count;
}

static size_t
take_body(char *data, size_t size, size_t count, void *context)
{
	struct transfer *transfer = context;
	size_t len = size * count;
	char *body;

	transfer->too_long = transfer->len + len > BODY_MAX_MB << 20;
	if (transfer->too_long)
		return 0;
	body = idem_grow(transfer->body, &transfer->capacity, transfer->len + len + 1, 1);
	if (body == NULL)
		exit_without_memory();
	memcpy(body + transfer->len, data, len);
	transfer->body = body;
	transfer->len += len;
	return len;
}

static curl_socket_t
open_socket(void *context, curlsocktype purpose, struct curl_sockaddr *address)
{
	struct transfer *transfer = context;
	int fd = socket(address->family, address->socktype, address->protocol);

	(void)purpose;
	transfer->attempts[address->family == AF_INET6] = fd;
	return fd;
}

/* Runs after the handshakes, before libcurl writes the headers. */
static int
connected(void *context, char *remote_ip, char *local_ip, int remote_port, int local_port)
{
	struct transfer *transfer = context;
	const struct batch *batch = transfer->batch;

	(void)local_ip;
	(void)remote_port;
	(void)local_port;
	transfer->socket = transfer->attempts[strchr(remote_ip, ':') != NULL];
	return (batch->hold != HOLD_HEADERS && !batch->hangs_up_at_once) || cork(transfer, true)
	               ? CURL_PREREQFUNC_OK
	               : CURL_PREREQFUNC_ABORT;
}

/* ---- one transfer ---- */

static void
add_header(struct transfer *transfer, const char *line)
{
	transfer->headers = curl_slist_append(transfer->headers, line);
	if (transfer->headers == NULL)
		exit_without_memory();
}

static void
list_headers(struct transfer *transfer)
{
	/*
	 * Suppress libcurl's defaults for these headers.  After "Expect: 100-continue" and a 417, libcurl
	 * would send the request again.
	 */
	static const char *const defaults[] = {"Expect", "Accept-Encoding", "Content-Type"};
	const struct headers *headers = &transfer->request->headers;

	for (size_t i = 0; i < sizeof defaults / sizeof *defaults; i++)
		if (headers_find(headers, defaults[i]) == NULL)
			add_header(transfer, pool_printf("%s:", defaults[i]));
	for (const struct header *header = headers->at; header < headers->at + headers->count; header++)
		if (header->value != NULL && header->value[0] != '\0')
			add_header(transfer, pool_printf("%s: %s", header->name, header->value));
		else
			add_header(transfer,
			           pool_printf("%s%c", header->name, header->value != NULL ? ';' : ':'));
}

static bool
configure(struct transfer *transfer, const struct transport *transport)
{
	const struct request *request = transfer->request;
	CURL *curl = transfer->curl;

#define SET(option, value) (curl_easy_setopt(curl, CURLOPT_##option, value) == CURLE_OK)
	list_headers(transfer);
	/*
	 * Use a new HTTP/1.1 connection, because libcurl resends a request after a reused connection has
	 * died, and after HTTP/2's REFUSED_STREAM.
	 */
	return SET(FRESH_CONNECT, 1L) && SET(FORBID_REUSE, 1L) &&
	       SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) &&
	       SET(URL, pool_printf("%s%s%s", request->url, request->query.len > 0 ? "?" : "",
	                            request->query.data)) &&
	       SET(POST, 1L) && SET(CUSTOMREQUEST, request->method) && SET(HTTPHEADER, transfer->headers) &&
	       SET(POSTFIELDSIZE_LARGE, (curl_off_t)request->body.len) && SET(ACCEPT_ENCODING, "") &&
	       SET(READFUNCTION, give_body) && SET(READDATA, transfer) && SET(HEADERFUNCTION, take_header) &&
	       SET(HEADERDATA, transfer) && SET(WRITEFUNCTION, take_body) && SET(WRITEDATA, transfer) &&
	       SET(SUPPRESS_CONNECT_HEADERS, 1L) && SET(ERRORBUFFER, transfer->error) &&
	       SET(TIMEOUT_MS,
	           (long)(transport->timeout_ms < INT32_MAX ? transport->timeout_ms : INT32_MAX)) &&
	       SET(SSLCERT, transport->certificate) && SET(SSLKEY, transport->private_key) &&
	       SET(SSL_VERIFYPEER, transport->insecure ? 0L : 1L) &&
	       SET(SSL_VERIFYHOST, transport->insecure ? 0L : 2L) &&
	       (!transport->loopback || SET(PROXY, "")) && SET(OPENSOCKETFUNCTION, open_socket) &&
	       SET(OPENSOCKETDATA, transfer) && SET(PREREQFUNCTION, connected) && SET(PREREQDATA, transfer);
#undef SET
}

/*
 * Parses the body as JSON.  For an event stream of JSON-RPC, parses the last JSON event, which holds the
 * result.
 */
static struct fields
fields_of_body(struct text body)
{
	struct fields fields = fields_of_json(body);
	struct idem_bytes rest = idem_events_begin((struct idem_bytes){body.data, body.len}), line, data,
			  last = {0};

	if (fields.format == FORMAT_JSON)
		return fields;
	while (idem_events_next_line(&rest, &line))
		if (idem_events_read_field(line, "data", &data) &&
		    ((const char *)data.data)[strspn(data.data, " ")] == '{')
			last = data;
	if (last.len > 0) {
		struct fields event = fields_of_json(text_of(pool_copy(last.data, last.len)));

		if (fields_have(&event, "/jsonrpc"))
			return event;
	}
	return fields;
}

static const char *
error_text(const struct transfer *transfer, CURLcode code)
{
	if (transfer->too_long)
		return pool_printf("its body exceeds %d MB", BODY_MAX_MB);
	if (code == CURLE_OPERATION_TIMEDOUT)
		return has_begun(transfer) ? "it did not end within --timeout"
		                           : "no connection within --timeout";
	if (code == CURLE_PEER_FAILED_VERIFICATION)
		return pool_printf("%s; --cacert FILE trusts a private CA", masked(transfer->error));
	/* Use the generic message if the detailed one is empty or could quote a proxy's URL. */
	if (transfer->error[0] == '\0' || code == CURLE_COULDNT_RESOLVE_PROXY ||
	    strstr(transfer->error, "://") != NULL)
		return curl_easy_strerror(code);
	return masked(transfer->error);
}

static void
finish(struct transfer *transfer, CURLcode code)
{
	struct reply *reply = transfer->reply;
	curl_off_t retry_after_s = 0, resolved_us = 0, connected_us = 0;
	uint64_t ready_ms;
	long status = 0;

	transfer->done = true;
	if (code == CURLE_OK)
		code = curl_easy_getinfo(transfer->curl, CURLINFO_RESPONSE_CODE, &status);
	if (code != CURLE_OK || status < 200) {
		reply->error =
			code != CURLE_OK ? error_text(transfer, code) : "the server sent no final status";
		return;
	}
	/* These variables stay 0 if libcurl does not know their values. */
	(void)curl_easy_getinfo(transfer->curl, CURLINFO_RETRY_AFTER, &retry_after_s);
	(void)curl_easy_getinfo(transfer->curl, CURLINFO_NAMELOOKUP_TIME_T, &resolved_us);
	(void)curl_easy_getinfo(transfer->curl, CURLINFO_CONNECT_TIME_T, &connected_us);
	ready_ms = transfer->sent_ms +
	           (connected_us > resolved_us ? (uint64_t)(connected_us - resolved_us) / 1000 : 0);
	reply->status = (unsigned)status;
	reply->error = NULL;
	reply->retry_after_ms =
		retry_after_s > 0 ? 1000 * (uint64_t)(retry_after_s < 86400 ? retry_after_s : 86400) : 0;
	reply->work_ms = transfer->sent_ms != 0 && transfer->answered_ms > ready_ms
	                         ? transfer->answered_ms - ready_ms
	                         : 0;
	reply->fields =
		fields_of_body((struct text){pool_copy(transfer->body, transfer->len), transfer->len});
}

/* ---- a batch ---- */

static void
note_progress(struct batch *batch, CURLM *multi)
{
	const CURLMsg *message;
	int left;

	for (struct transfer *transfer = batch->transfers; transfer < batch->transfers + batch->count;
	     transfer++)
		if (transfer->sent_ms == 0 && is_sent(transfer))
			transfer->sent_ms = clock_ms();
	while ((message = curl_multi_info_read(multi, &left)) != NULL)
		for (size_t i = 0; i < batch->count; i++)
			if (message->msg == CURLMSG_DONE && message->easy_handle == batch->transfers[i].curl)
				finish(&batch->transfers[i], message->data.result);
}

static bool
is_waiting(const struct transfer *transfer)
{
	int unsent;

	if (transfer->done || transfer->batch->hold == HOLD_HEADERS)
		return transfer->done || has_begun(transfer);
	/*
	 * Also require the kernel's send queue to be empty, because it may still hold part of a large body.
	 */
	return transfer->held && (ioctl(transfer->socket, SIOCOUTQNSD, &unsent) != 0 || unsent == 0);
}

/*
 * Whether it is time to send the rest of the simultaneous duplicates.  That time comes ACCEPT_MS or READ_MS
 * after all of them have paused, or HOLD_MS after the first has paused.
 */
static bool
hold_is_over(struct batch *batch)
{
	size_t waiting = 0;

	for (size_t i = 0; i < batch->count; i++)
		waiting += is_waiting(&batch->transfers[i]);
	if (waiting == 0) {
		batch->hold_until_ms = clock_ms() + HOLD_MS;
	} else if (waiting == batch->count && !batch->all_wait) {
		batch->all_wait = true;
		batch->hold_until_ms = clock_ms() + (batch->hold == HOLD_HEADERS ? ACCEPT_MS : READ_MS);
	}
	return clock_ms() >= batch->hold_until_ms;
}

/*
 * Sends what the simultaneous duplicates have held back.  The data is written into corked sockets, which are
 * then uncorked in a row, so only one system call separates two duplicates.  Returns false on failure.
 */
static bool
release_racers(struct batch *batch, CURLM *multi)
{
	struct transfer *transfers = batch->transfers;
	int running;

	batch->hold = batch->hold == HOLD_HEADERS && transfers->request->body.len > 0 ? HOLD_LAST_BYTE
	                                                                              : HOLD_NOTHING;
	batch->hold_until_ms = clock_ms() + HOLD_MS;
	batch->all_wait = false;
	for (size_t i = 0; i < batch->count; i++) {
		bool paused = transfers[i].held && !transfers[i].done;

		transfers[i].held = false;
		if (!cork(&transfers[i], true) ||
		    (paused && curl_easy_pause(transfers[i].curl, CURLPAUSE_CONT) != CURLE_OK))
			return false;
	}
	if (curl_multi_perform(multi, &running) != CURLM_OK)
		return false;
	note_progress(batch, multi);
	for (size_t i = 0; i < batch->count; i++)
		if (!cork(&transfers[i], false))
			return false;
	return true;
}

static void
run(struct batch *batch, CURLM *multi, uint64_t hang_up_ms)
{
	struct transfer *first = &batch->transfers[0];
	int running;

	while (clock_interrupted() == 0 && curl_multi_perform(multi, &running) == CURLM_OK) {
		uint64_t wait_ms = batch->hold != HOLD_NOTHING ? 5 : 100;

		note_progress(batch, multi);
		if (running == 0 ||
		    (batch->hold != HOLD_NOTHING && hold_is_over(batch) && !release_racers(batch, multi)))
			return;
		if (hang_up_ms != NO_HANG_UP && first->sent_ms != 0 && first->answered_ms == 0) {
			uint64_t waited_ms = clock_ms() - first->sent_ms;

			first->reply->hung_up = waited_ms >= hang_up_ms;
			if (first->reply->hung_up)
				return;
			wait_ms = hang_up_ms - waited_ms < wait_ms ? hang_up_ms - waited_ms : wait_ms;
		}
		if (curl_multi_poll(multi, NULL, 0, (int)wait_ms, NULL) != CURLM_OK)
			return;
	}
}

void
http_send(const struct transport *transport, const struct request *requests, size_t count,
          uint64_t hang_up_ms, struct reply *replies)
{
	struct batch batch = {.count = count,
	                      .hold = count > 1 ? HOLD_HEADERS : HOLD_NOTHING,
	                      .hold_until_ms = clock_ms() + HOLD_MS,
	                      .hangs_up_at_once = hang_up_ms == 0};
	CURLM *multi = curl_multi_init();
	bool ready = multi != NULL;

	for (size_t i = 0; i < count; i++) {
		struct transfer *transfer = &batch.transfers[i];

		replies[i] = (struct reply){.error = "libcurl failed"};
		*transfer = (struct transfer){.batch = &batch,
		                              .request = &requests[i],
		                              .reply = &replies[i],
		                              .attempts = {-1, -1},
		                              .socket = -1};
		transfer->curl = ready ? libcurl_open(transport->ca_file) : NULL;
		ready = transfer->curl != NULL && configure(transfer, transport) &&
		        curl_multi_add_handle(multi, transfer->curl) == CURLM_OK;
	}
	if (ready)
		run(&batch, multi, hang_up_ms);
	for (struct transfer *transfer = batch.transfers; transfer < batch.transfers + count; transfer++) {
		if (transfer->curl != NULL) {
			transfer->reply->sent = has_begun(transfer);
			(void)curl_multi_remove_handle(multi, transfer->curl);
			curl_easy_cleanup(transfer->curl);
		}
		curl_slist_free_all(transfer->headers);
		free(transfer->body);
	}
	(void)curl_multi_cleanup(multi);
}
