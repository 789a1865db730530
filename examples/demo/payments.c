/*
 * A small payment API for the demo.  It prevents nothing: each POST /charges that
 * reaches it takes money from an account.  It notes the idempotency key of a
 * charge, though, so that a gateway may ask what became of it (idempotency_in_doubt ask=/charges).
 *
 *   GET  /account            {"balance":10000,"charges":0}
 *   POST /charges            {"amount":1000} -> 201 {"id":"ch_...","amount":1000,"balance":9000}
 *   GET  /charges            Idempotency-Key: K -> 201 and the charge of that key, or 404
 *   ?account=NAME            uses an account of that name, which is opened at its first use
 *   X-Demo-Fault: slow=S     the charge is made at once, and answered after S seconds, such as 2 or 0.1
 *   X-Demo-Fault: lose       the charge is made, and the connection closed without an answer
 */
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <jansson.h>
#include <microhttpd.h>
#include <openssl/rand.h>

#define BODY_MAX 4096
#define FIRST_BALANCE 10000

struct charge {
	char id[20];
	int64_t amount, balance;
	char *key; /* that it came with, or NULL */
	struct charge *next;
};

struct account {
	pthread_mutex_t lock;
	int64_t balance;
	int64_t charges;
	struct charge *made;  /* those that came with a key, the last one first */
	struct account *next; /* the first account has no name, and its lock guards this list */
	char *name;
};

/* One request, while its body arrives. */
struct upload {
	size_t len;
	bool too_long;
	char body[BODY_MAX];
};

/* Answers with a JSON value, which it takes over, or with 500 if there is none. */
static enum MHD_Result
answer(struct MHD_Connection *connection, unsigned status, json_t *json, const char *header,
       const char *value)
{
	char *text = json != NULL ? json_dumps(json, JSON_COMPACT) : NULL;
	struct MHD_Response *response;
	enum MHD_Result result;

	json_decref(json);
	if (text == NULL)
		return MHD_NO;
	response = MHD_create_response_from_buffer(strlen(text), text, MHD_RESPMEM_MUST_FREE);
	if (response == NULL) {
		free(text);
		return MHD_NO;
	}
	result = MHD_add_response_header(response, "Content-Type", "application/json");
	if (result == MHD_YES && header != NULL)
		result = MHD_add_response_header(response, header, value);
	if (result == MHD_YES)
		result = MHD_queue_response(connection, status, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result
refuse(struct MHD_Connection *connection, unsigned status, const char *why)
{
	return answer(connection, status, json_pack("{s:s}", "error", why), NULL, NULL);
}

static bool
new_id(char id[20])
{
	unsigned char random[8];
	char *p = id;

	if (RAND_bytes(random, sizeof random) != 1)
		return false;
	p += sprintf(p, "ch_");
	for (size_t i = 0; i < sizeof random; i++)
		p += sprintf(p, "%02x", random[i]);
	return true;
}

/* A charge that may be asked about, or NULL without memory. */
static struct charge *
new_charge(const char *key)
{
	struct charge *charge = calloc(1, sizeof *charge);

	if (charge == NULL || key == NULL)
		return charge;
	charge->key = strdup(key);
	if (charge->key != NULL)
		return charge;
	free(charge);
	return NULL;
}

static void
free_charge(struct charge *charge)
{
	free(charge->key);
	free(charge);
}

/*
 * Takes the money, and notes the charge with its key in the same step: that is what
 * makes a later answer true.  False: there is not enough.
 */
static bool
take(struct account *account, struct charge *charge)
{
	bool enough;

	(void)pthread_mutex_lock(&account->lock);
	enough = charge->amount <= account->balance;
	if (enough) {
		account->balance -= charge->amount;
		account->charges++;
		charge->balance = account->balance;
		charge->next = account->made;
		account->made = charge;
	}
	(void)pthread_mutex_unlock(&account->lock);
	return enough;
}

/* The charge of a key, which never changes any more, or NULL. */
static const struct charge *
find(struct account *account, const char *key)
{
	const struct charge *charge;

	(void)pthread_mutex_lock(&account->lock);
	charge = account->made;
	while (charge != NULL && (charge->key == NULL || strcmp(charge->key, key) != 0))
		charge = charge->next;
	(void)pthread_mutex_unlock(&account->lock);
	return charge;
}

static bool
read_amount(const struct upload *upload, int64_t *ret_amount)
{
	json_t *json = json_loadb(upload->body, upload->len, 0, NULL);
	json_t *amount = json_object_get(json, "amount");

	*ret_amount = json_integer_value(amount);
	json_decref(json);
	return *ret_amount > 0;
}

/* A decimal number from 0 to max at the end of a text, or -1. */
static long
number(const char *text, long max)
{
	char *end;
	long value = strtol(text, &end, 10);

	return end == text || *end != '\0' || value < 0 || value > max ? -1 : value;
}

static void
wait_seconds(double seconds)
{
	if (seconds > 0 && seconds <= 60)
		(void)poll(NULL, 0, (int)(seconds * 1000));
}

static const char *
field(struct MHD_Connection *connection, const char *name)
{
	return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
}

static enum MHD_Result
answer_charge(struct MHD_Connection *connection, const struct charge *charge)
{
	char location[40];

	(void)snprintf(location, sizeof location, "/charges/%s", charge->id);
	return answer(connection, MHD_HTTP_CREATED,
	              json_pack("{s:s,s:I,s:I}", "id", charge->id, "amount", (json_int_t)charge->amount,
	                        "balance", (json_int_t)charge->balance),
	              "Location", location);
}

static enum MHD_Result
make_charge(struct account *account, struct MHD_Connection *connection, const struct upload *upload)
{
	const char *fault = field(connection, "X-Demo-Fault");
	struct charge *charge;
	int64_t amount;

	if (upload->too_long || !read_amount(upload, &amount))
		return refuse(connection, MHD_HTTP_BAD_REQUEST, "send {\"amount\":N} with N above 0");
	charge = new_charge(field(connection, "Idempotency-Key"));
	if (charge == NULL || !new_id(charge->id)) {
		if (charge != NULL)
			free_charge(charge);
		return refuse(connection, MHD_HTTP_INTERNAL_SERVER_ERROR,
		              "out of memory, or cannot get random bytes");
	}
	charge->amount = amount;
	if (!take(account, charge)) {
		free_charge(charge);
		return refuse(connection, MHD_HTTP_PAYMENT_REQUIRED, "insufficient funds");
	}
	printf("    payment API: charged %" PRId64 ", %" PRId64 " left (%s)\n", charge->amount,
	       charge->balance, charge->id);
	(void)fflush(stdout);
	if (fault != NULL && strcmp(fault, "lose") == 0)
		return MHD_NO;
	if (fault != NULL && strncmp(fault, "slow=", 5) == 0)
		wait_seconds(strtod(fault + 5, NULL));
	return answer_charge(connection, charge);
}

/* What became of a key: "idempotency_in_doubt ask=" leads here. */
static enum MHD_Result
tell_charge(struct account *account, struct MHD_Connection *connection)
{
	const char *key = field(connection, "Idempotency-Key");
	const struct charge *charge;

	if (key == NULL)
		return refuse(connection, MHD_HTTP_BAD_REQUEST, "send the Idempotency-Key of a charge");
	charge = find(account, key);
	/* This API has no queue.  One that has must first make sure that the request can no longer run. */
	if (charge == NULL)
		return answer(connection, MHD_HTTP_NOT_FOUND,
		              json_pack("{s:s}", "error", "no charge was made with this key"),
		              "Idempotency-Outcome", "not-executed");
	return answer_charge(connection, charge);
}

static enum MHD_Result
show_account(struct account *account, struct MHD_Connection *connection)
{
	json_t *json;

	(void)pthread_mutex_lock(&account->lock);
	json = json_pack("{s:I,s:I}", "balance", (json_int_t)account->balance, "charges",
	                 (json_int_t)account->charges);
	(void)pthread_mutex_unlock(&account->lock);
	return answer(connection, MHD_HTTP_OK, json, NULL, NULL);
}

/* Returns nullptr if memory runs out. */
static struct account *
new_account(const char *name, struct account *next)
{
	struct account *account = malloc(sizeof *account);

	if (account == nullptr)
		return nullptr;
	*account = (struct account){PTHREAD_MUTEX_INITIALIZER, FIRST_BALANCE, .next = next,
	                            .name = strdup(name)};
	if (account->name != nullptr)
		return account;
	free(account);
	return nullptr;
}

/* Finds or opens the account that the request names.  Returns nullptr if memory runs out. */
static struct account *
find_account(struct account *first, struct MHD_Connection *connection)
{
	const char *name = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "account");
	struct account *account;

	if (name == nullptr)
		return first;
	(void)pthread_mutex_lock(&first->lock);
	account = first->next;
	while (account != nullptr && strcmp(account->name, name) != 0)
		account = account->next;
	if (account == nullptr && (account = new_account(name, first->next)) != nullptr)
		first->next = account;
	(void)pthread_mutex_unlock(&first->lock);
	return account;
}

static void
free_charges(struct account *account)
{
	for (struct charge *charge; (charge = account->made) != nullptr; free_charge(charge))
		account->made = charge->next;
}

static enum MHD_Result
handle(void *cls, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
       const char *data, size_t *data_len, void **request)
{
	struct upload *upload = *request;
	struct account *account;
	size_t n;

	(void)version;
	if (upload == NULL) {
		*request = calloc(1, sizeof *upload);
		return *request != NULL ? MHD_YES : MHD_NO;
	}
	if (*data_len > 0) {
		n = *data_len < BODY_MAX - upload->len ? *data_len : BODY_MAX - upload->len;
		memcpy(upload->body + upload->len, data, n);
		upload->len += n;
		upload->too_long |= n < *data_len;
		*data_len = 0;
		return MHD_YES;
	}
	account = find_account(cls, connection);
	if (account == nullptr)
		return refuse(connection, MHD_HTTP_INTERNAL_SERVER_ERROR, "out of memory");
	if (strcmp(url, "/charges") == 0 && strcmp(method, "POST") == 0)
		return make_charge(account, connection, upload);
	if (strcmp(url, "/charges") == 0 && strcmp(method, "GET") == 0)
		return tell_charge(account, connection);
	if (strcmp(url, "/account") == 0 && strcmp(method, "GET") == 0)
		return show_account(account, connection);
	return refuse(connection, MHD_HTTP_NOT_FOUND,
	              "unknown route; use POST /charges, GET /charges or GET /account");
}

static void
ended(void *cls, struct MHD_Connection *connection, void **request, enum MHD_RequestTerminationCode code)
{
	(void)cls;
	(void)connection;
	(void)code;
	free(*request);
	*request = NULL;
}

int
main(int argc, char **argv)
{
	struct account account = {PTHREAD_MUTEX_INITIALIZER, FIRST_BALANCE, .name = nullptr};
	const union MHD_DaemonInfo *info;
	struct MHD_Daemon *daemon;
	sigset_t signals;
	int signal_number;
	long port;

	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGINT);
	(void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
	port = argc == 2 ? number(argv[1], 65535) : -1;
	if (port < 0) {
		(void)fprintf(stderr, "usage: %s PORT   (0 picks a free port and prints it)\n", argv[0]);
		return 2;
	}
	daemon = MHD_start_daemon(MHD_USE_THREAD_PER_CONNECTION | MHD_USE_INTERNAL_POLLING_THREAD,
	                          (uint16_t)port, NULL, NULL, handle, &account, MHD_OPTION_NOTIFY_COMPLETED,
	                          ended, NULL, MHD_OPTION_END);
	if (daemon == NULL) {
		(void)fprintf(stderr, "%s: cannot listen on port %s\n", argv[0], argv[1]);
		return 1;
	}
	info = MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_BIND_PORT);
	printf("port %u\n", info != NULL ? (unsigned)info->port : 0);
	(void)fflush(stdout);
	(void)sigwait(&signals, &signal_number);
	MHD_stop_daemon(daemon);
	free_charges(&account);
	for (struct account *named; (named = account.next) != nullptr; free(named)) {
		account.next = named->next;
		free_charges(named);
		free(named->name);
	}
	return 0;
}
