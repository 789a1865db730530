/* Sends the same payment from eight threads at once, to the store that its argument names. */
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include <idem/idem.h>

#define THREADS 8

static struct idem *idem;
static int payments; /* needs no lock, because only one thread pays */

static struct idem_bytes
bytes(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

/* Describes a request by its account, its Idempotency-Key header and its body. */
static int
identify(const char *account, const char *field, const char *body, struct idem_request *request)
{
	static const struct idem_key_rules rules = IDEM_KEY_RULES_DEFAULT;
	struct idem_key key;
	int rc;

	if (idem_key_parse(&rules, bytes(field), &key) != IDEM_KEY_OK)
		return IDEM_E_INVALID;
	rc = idem_request_make(bytes(account), &key, bytes("POST /payments"), bytes(body), request);
	request->label = bytes("POST /payments"); /* shown by "idem list" */
	request->wait_ms = 30000;                 /* how long a duplicate waits */
	return rc;
}

/* The work that must happen once. */
static int
pay(struct idem_call *call)
{
	struct idem_response response = {.status = 201, .body_kept = true, .body = bytes("paid")};

	payments++;
	return idem_finish(call, &response);
}

/* Returns true if the client gets the payment's response. */
static bool
serve(const struct idem_request *request)
{
	struct idem_response response;
	struct idem_call *call;
	bool good = false;

	if (idem_begin(idem, request, &call) != IDEM_OK)
		return false; /* 503 store-unavailable: nothing was done */
	switch (idem_call_verdict(call)) {
	case IDEM_EXECUTE:
		good = pay(call) == IDEM_OK && idem_call_verdict(call) == IDEM_RECORDED;
		break;
	case IDEM_REPLAY:
		good = idem_call_response(call, &response) == IDEM_OK && response.status == 201;
		break;
	default: /* 409 in-progress, 422 key-reused, 409 outcome-unknown */
		break;
	}
	idem_call_free(call); /* frees the response, too */
	return good;
}

static void *
client(void *answered)
{
	struct idem_request request;

	*(bool *)answered =
		identify("alice", "\"7f3c9a\"", "{\"amount\": 10}", &request) == IDEM_OK && serve(&request);
	return NULL;
}

int
main(int argc, char **argv)
{
	bool answered[THREADS];
	pthread_t threads[THREADS];
	int count = 0;
	char why[512];

	if (argc != 2)
		return 2;
	if (idem_open(argv[1], NULL, &idem, why, sizeof why) != IDEM_OK) {
		(void)fprintf(stderr, "%s\n", why);
		return 1;
	}
	for (int i = 0; i < THREADS; i++)
		if (pthread_create(&threads[i], NULL, client, &answered[i]) != 0)
			return 1;
	for (int i = 0; i < THREADS; i++) {
		(void)pthread_join(threads[i], NULL);
		count += answered[i];
	}
	printf("%d answers, %d payments\n", count, payments);
	idem_close(idem);
	return 0;
}
