/* Tries a store with a throwaway key, as a gateway uses it. */
#include "client/trial.h"

#include <stdio.h>
#include <string.h>

#include "client/redis_server.h"

#define LABEL "idem trial"
#define BODY "a throwaway response"

struct trial {
	struct client *client;
	struct idem_op op; /* carries the claim's owner and attempt from one step to the next */
	char label[IDEM_LABEL_PAYLOAD_MAX], record[128];
	struct idem_bytes response; /* in record */
};

static void
prepare(struct trial *trial)
{
	const struct idem_bytes label = {LABEL, strlen(LABEL)};
	const struct idem_response response = {
		.status = 200, .label = label, .body_kept = true, .body = {BODY, strlen(BODY)}};
	size_t head_len = idem_response_head_len(&response);

	idem_response_encode_head(&response, trial->record);
	memcpy(trial->record + head_len, response.body.data, response.body.len);
	trial->response = (struct idem_bytes){trial->record, head_len + response.body.len};
	trial->op.label = (struct idem_bytes){trial->label, idem_label_encode(label, trial->label)};
	/* Use a short ttl, so that the test key expires soon if it cannot be removed. */
	trial->op.policy = (struct idem_policy){.lease_ms = PATIENCE_MS, .ttl_ms = 10000};
}

static bool
is_response(struct idem_bytes payload)
{
	struct idem_response response;

	return idem_response_decode(payload, &response) == IDEM_OK && response.status == 200 &&
	       response.body.len == strlen(BODY) && memcmp(response.body.data, BODY, strlen(BODY)) == 0;
}

/*
 * Runs one operation, such as IDEM_CLAIM, on the test key.  Returns IDEM_E_CORRUPT if the store's answer is
 * not the expected one.
 */
static int
step(struct trial *trial, enum idem_verb verb, enum idem_verdict expected)
{
	struct idem_op op = trial->op;
	struct idem_io io = {0};
	int rc = idem_random(NULL, op.fresh.b, sizeof op.fresh.b);
	bool asked = false;

	if (rc != IDEM_OK)
		return rc;
	op.verb = verb;
	op.payload = verb == IDEM_COMPLETE ? trial->response : (struct idem_bytes){0};
	for (struct idem_io next = {0}; idem_step(&op, asked ? &io : NULL, &next); asked = true) {
		if (asked)
			client_forget(trial->client, &io);
		io = next;
		(void)client_run(trial->client, &io); /* idem_step() reads the status */
	}
	rc = op.status;
	if (rc == IDEM_OK &&
	    (op.verdict != expected || (expected == IDEM_REPLAY && !is_response(op.found.payload)))) {
		(void)snprintf(trial->client->reason, REASON_MAX, "the store did not return the test record");
		rc = IDEM_E_CORRUPT;
	}
	if (rc == IDEM_OK && expected == IDEM_EXECUTE) {
		trial->op.owner = op.won;
		trial->op.attempt = op.attempt;
	}
	if (asked)
		client_forget(trial->client, &io);
	return rc;
}

static int
remove_key(struct client *client, const struct idem_id *id)
{
	struct idem_cell nothing = {.state = IDEM_ABSENT};
	struct idem_io io;
	bool applied;
	int rc = client_look(client, id, false, &io);

	if (rc == IDEM_OK && io.seen.state != IDEM_ABSENT)
		rc = client_swap(client, id, &io.seen, &nothing, &applied);
	client_forget(client, &io);
	return rc;
}

static int
fail(const struct client *client, int status, const char *what, char why[TRIAL_WHY_MAX])
{
	(void)snprintf(why, TRIAL_WHY_MAX, "%s: %s", what,
	               client->reason[0] != '\0' ? client->reason : idem_strerror(status));
	return status;
}

static int
try_key(struct client *client, const struct idem_id *id, char why[TRIAL_WHY_MAX])
{
	struct trial trial = {.client = client, .op.id = *id};
	int rc, removed;

	prepare(&trial);
	rc = step(&trial, IDEM_CLAIM, IDEM_EXECUTE);
	if (rc != IDEM_OK)
		return fail(client, rc, "cannot claim a test key", why);
	rc = step(&trial, IDEM_COMPLETE, IDEM_RECORDED);
	if (rc != IDEM_OK)
		(void)fail(client, rc, "cannot record a test response", why);
	else if ((rc = step(&trial, IDEM_CLAIM, IDEM_REPLAY)) != IDEM_OK)
		(void)fail(client, rc, "cannot replay a test response", why);
	removed = remove_key(client, id);
	return rc == IDEM_OK && removed != IDEM_OK ? fail(client, removed, "cannot delete a test key", why)
	                                           : rc;
}

int
trial_run(struct client *client, char why[TRIAL_WHY_MAX])
{
	bool is_redis = store_is(client->uri, "redis");
	struct idem_id id;
	unsigned slot = 0;
	int rc = idem_random(NULL, id.b, sizeof id.b);

	if (rc != IDEM_OK)
		return fail(client, rc, "cannot generate a test key", why);
	rc = try_key(client, &id, why);
	while (rc == IDEM_OK && is_redis && redis_id_on_next_master(client->store, &slot, &id))
		rc = try_key(client, &id, why);
	return rc;
}
