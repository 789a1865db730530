/* One call: what its thread asks for is done by the handle's thread, which alone touches the guard. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include <idem/postgres.h>

#include "../engine/guard_lease.h"
#include "handle.h"

enum settling { FINISH, REFUSE, RELEASE, ABANDON };

struct idem_call {
	struct job job; /* the one that is under way; first, see call_of() */
	struct idem *idem;
	struct idem_guard *guard;
	struct idem_request request; /* its label points to the copy below */
	struct idem_former_fingerprints former;
	enum idem_trust trust;
	enum settling settling;
	char cause[IDEM_CAUSE_SIZE]; /* for ABANDON, or empty */
	void *record;                /* of a response; the guard takes it over */
	size_t record_len;
	atomic_bool lost; /* the handle's thread may find out at any time */

	/* Who is told of the end of the job; NULL: its thread waits for it. */
	idem_told told;
	void *told_data;

	/* What came of the job; written before it ends. */
	int status;
	enum idem_verdict verdict;
	bool key_used, met_other_trust, lease_expired;
	uint32_t attempt;
	uint64_t lease_left_ms;
	unsigned schema_version;
	struct idem_claim claim;
	int claim_status;       /* IDEM_OK: claim is set */
	struct idem_cell found; /* its payload belongs to the guard */

	char label[]; /* the request's */
};

static struct idem_call *
call_of(struct job *job)
{
	return (struct idem_call *)(void *)job;
}

/* ---- on the handle's thread ---- */

static void
end(struct idem_call *call, int status, enum idem_verdict verdict)
{
	idem_told told = call->told;

	call->status = status;
	call->verdict = verdict;
	if (told != NULL)
		told(call, status, call->told_data); /* and the call may be gone */
	else
		idem_handle_end_job(call->idem, &call->job);
}

static void
decided(struct idem_guard *guard, void *host)
{
	struct idem_call *call = host;
	int status = idem_guard_status(guard);

	call->key_used = idem_guard_key_used(guard);
	if (status == IDEM_E_FULL && call->verdict == IDEM_IN_DOUBT) {
		end(call, status, IDEM_IN_DOUBT); /* there may be room for a shorter record */
		return;
	}
	if (status != IDEM_OK) {
		/* The guard undoes in the background what it may have won. */
		call->guard = NULL;
		idem_guard_free(guard);
		end(call, status, IDEM_UNDECIDED);
		return;
	}
	call->met_other_trust = idem_guard_met_other_trust(guard);
	call->schema_version = idem_postgres_schema_version(call->idem->env.store);
	call->claim_status = idem_guard_claimed(guard, &call->claim);
	if (idem_guard_verdict(guard) == IDEM_EXECUTE)
		call->attempt = idem_guard_attempt(guard);
	call->lease_left_ms = idem_guard_lease_left_ms(guard);
	if (idem_guard_verdict(guard) == IDEM_REPLAY)
		call->found = *idem_guard_found(guard);
	end(call, IDEM_OK, idem_guard_verdict(guard));
}

static void
settled(struct idem_guard *guard, void *host)
{
	struct idem_call *call = host;
	int status = idem_guard_settled_status(guard);
	enum idem_verdict verdict = status == IDEM_OK ? idem_guard_settled_verdict(guard) : IDEM_EXECUTE;

	if (verdict == IDEM_REPLAY)
		call->found = *idem_guard_found(guard);
	/* A retry may have taken the key over, and the store cannot say. */
	call->lease_expired = status != IDEM_OK && idem_guard_lease_is_over(guard);
	if (call->lease_expired && call->idem->policy.retry_in_doubt)
		atomic_store(&call->lost, true);
	end(call, status, verdict);
}

static void
lost(struct idem_guard *guard, void *host)
{
	struct idem_call *call = host;

	(void)guard;
	atomic_store(&call->lost, true);
}

static const struct idem_guard_events events = {.decided = decided, .settled = settled, .lost = lost};

static void
begin(struct job *job)
{
	struct idem_call *call = call_of(job);
	const struct idem_guard_request request = {
		.id = call->request.id,
		.fingerprint = call->request.fingerprint,
		.policy = call->idem->policy,
		.wait_ms = call->request.wait_ms,
		.label = call->request.label,
	};
	int rc = idem_guard_new(&call->idem->env, &request, &events, call, &call->guard);

	if (rc != IDEM_OK) {
		end(call, rc, IDEM_UNDECIDED);
		return;
	}
	idem_guard_set_gateway(call->guard, call->idem->name);
	idem_guard_set_former(call->guard, &call->former);
	idem_guard_set_trust(call->guard, call->trust, call->trust);
	if (idem_guard_begin(call->guard) == IDEM_OK)
		decided(call->guard, call);
}

static int
give_up(const struct idem_call *call)
{
	struct idem_doubt note = {.cause = IDEM_CAUSE_GAVE_UP};

	if (call->cause[0] != '\0')
		memcpy(note.cause, call->cause, sizeof note.cause);
	return idem_guard_give_up_noting(call->guard, &note);
}

static void
settle(struct job *job)
{
	struct idem_call *call = call_of(job);
	int rc;

	switch (call->settling) {
	case FINISH:
		rc = idem_guard_complete(call->guard, call->record, call->record_len);
		call->record = NULL;
		break;
	case REFUSE:
		rc = idem_guard_refuse(call->guard, call->record, call->record_len);
		call->record = NULL;
		break;
	case RELEASE:
		rc = idem_guard_release(call->guard);
		break;
	default:
		rc = give_up(call);
		break;
	}
	if (rc == IDEM_OK)
		settled(call->guard, call);
	else if (rc != IDEM_PENDING)
		end(call, rc, call->verdict);
}

/* With a record it was done. */
static void
resolve(struct job *job)
{
	struct idem_call *call = call_of(job);
	void *record = call->record;
	int rc;

	call->record = NULL;
	rc = record != NULL ? idem_guard_resolve_done(call->guard, record, call->record_len)
	                    : idem_guard_resolve_retry(call->guard);
	if (rc == IDEM_OK)
		decided(call->guard, call);
	else if (rc != IDEM_PENDING)
		end(call, rc, call->verdict);
}

static void
free_call(struct job *job)
{
	struct idem_call *call = call_of(job);

	idem_guard_free(call->guard);
	free(call);
}

/* ---- on any thread ---- */

int
idem_request_make(struct idem_bytes scope, const struct idem_key *key, struct idem_bytes operation,
                  struct idem_bytes body, struct idem_request *ret_request)
{
	static const struct idem_body_rules rules = {.mode = IDEM_BODY_RAW};
	struct idem_request request = {0};
	struct idem_body *hashed;
	int rc = idem_id_make(scope, key, &request.id);

	if (rc == IDEM_OK)
		rc = idem_body_new(&rules, &hashed);
	if (rc != IDEM_OK)
		return rc;
	rc = idem_body_add(hashed, body.data, body.len);
	if (rc == IDEM_OK)
		rc = idem_body_finish(hashed);
	if (rc == IDEM_OK)
		rc = idem_fingerprint_make(operation, hashed, &request.fingerprint);
	idem_body_free(hashed);
	if (rc == IDEM_OK)
		*ret_request = request;
	return rc;
}

int
idem_call_new(struct idem *idem, const struct idem_request *request,
              const struct idem_former_fingerprints *former, struct idem_call **ret_call)
{
	struct idem_call *call;

	if (!idem_handle_is_ours(idem))
		return IDEM_E_FORKED;
	call = calloc(1, sizeof *call + request->label.len);
	if (call == NULL)
		return IDEM_E_NOMEM;
	if (request->label.len > 0)
		memcpy(call->label, request->label.data, request->label.len);
	call->idem = idem;
	call->request = *request;
	call->request.label.data = call->label;
	if (former != NULL)
		call->former = *former;
	*ret_call = call;
	return IDEM_OK;
}

int
idem_begin(struct idem *idem, const struct idem_request *request, struct idem_call **ret_call)
{
	struct idem_call *call;
	int rc = idem_call_new(idem, request, NULL, &call);

	if (rc != IDEM_OK)
		return rc;
	rc = idem_call_begin(call);
	if (rc == IDEM_OK)
		*ret_call = call;
	else
		free(call); /* it has no guard */
	return rc;
}

int
idem_begin_async(struct idem *idem, const struct idem_request *request, idem_told told, void *data,
                 struct idem_call **ret_call)
{
	int rc = idem_call_new(idem, request, NULL, ret_call);

	return rc == IDEM_OK ? idem_call_begin_async(*ret_call, told, data) : rc;
}

int
idem_call_set_trust(struct idem_call *call, enum idem_trust trust)
{
	if (!idem_handle_is_ours(call->idem))
		return IDEM_E_FORKED;
	if (call->job.run != NULL || (unsigned)trust > IDEM_TRUST_SUSPECT)
		return IDEM_E_INVALID;
	call->trust = trust;
	return IDEM_OK;
}

bool
idem_call_met_other_trust(const struct idem_call *call)
{
	return call->met_other_trust;
}

bool
idem_call_key_used(const struct idem_call *call)
{
	return call->key_used;
}

enum idem_verdict
idem_call_verdict(const struct idem_call *call)
{
	return call->verdict;
}

uint32_t
idem_call_attempt(const struct idem_call *call)
{
	return call->attempt;
}

uint64_t
idem_call_lease_left_ms(const struct idem_call *call)
{
	return call->lease_left_ms;
}

int
idem_call_response(const struct idem_call *call, struct idem_response *ret_response)
{
	struct idem_response response;
	int rc = call->verdict == IDEM_REPLAY ? idem_response_decode(call->found.payload, &response)
	                                      : IDEM_E_INVALID;

	if (rc != IDEM_OK)
		return rc;
	if (idem_response_has_route(&response))
		return IDEM_E_ROUTED;
	*ret_response = response;
	return IDEM_OK;
}

bool
idem_call_is_correctable(const struct idem_call *call)
{
	return call->verdict == IDEM_REPLAY && idem_cell_is_correctable(&call->found);
}

bool
idem_call_lease_expired(const struct idem_call *call)
{
	return call->lease_expired;
}

bool
idem_call_is_lost(const struct idem_call *call)
{
	return atomic_load(&call->lost);
}

int
idem_call_claimed(const struct idem_call *call, struct idem_claim *ret_claim)
{
	if (call->verdict != IDEM_EXECUTE)
		return IDEM_E_INVALID;
	if (call->claim_status == IDEM_OK)
		*ret_claim = call->claim;
	return call->claim_status;
}

unsigned
idem_call_schema_version(const struct idem_call *call)
{
	return call->schema_version;
}

/* Is it the time for what follows this verdict? */
static int
check(const struct idem_call *call, enum idem_verdict verdict)
{
	if (!idem_handle_is_ours(call->idem))
		return IDEM_E_FORKED;
	return call->verdict == verdict ? IDEM_OK : IDEM_E_INVALID;
}

/* Without those that every answer has anew.  The caller frees *ret; NULL where there are none. */
static int
copy_fields(const struct idem_field *fields, size_t count, struct idem_field **ret, size_t *ret_count)
{
	size_t kept = 0;

	*ret = NULL;
	*ret_count = 0;
	if (count == 0)
		return IDEM_OK;
	*ret = calloc(count, sizeof **ret);
	if (*ret == NULL)
		return IDEM_E_NOMEM;
	for (size_t i = 0; i < count; i++)
		if (!idem_response_field_left_out(fields[i].name))
			(*ret)[kept++] = fields[i];
	*ret_count = kept;
	return IDEM_OK;
}

static int
encode(const struct idem_response *response, void **ret_record, size_t *ret_len)
{
	size_t head = idem_response_head_len(response), body = response->body_kept ? response->body.len : 0;
	unsigned char *record;

	if (head == 0)
		return IDEM_E_INVALID;
	record = malloc(head + body);
	if (record == NULL)
		return IDEM_E_NOMEM;
	idem_response_encode_head(response, record);
	if (body > 0)
		memcpy(record + head, response->body.data, body);
	*ret_record = record;
	*ret_len = head + body;
	return IDEM_OK;
}

static int
make_record(struct idem_call *call, const struct idem_response *response)
{
	struct idem_response kept = *response;
	struct idem_field *fields, *trailers = NULL;
	int rc = copy_fields(response->fields, response->field_count, &fields, &kept.field_count);

	if (rc == IDEM_OK)
		rc = copy_fields(response->trailers, response->trailer_count, &trailers, &kept.trailer_count);
	kept.fields = fields;
	kept.trailers = trailers;
	if (kept.label.len == 0)
		kept.label = call->request.label;
	if (!kept.body_kept)
		kept.body = (struct idem_bytes){0};
	if (rc == IDEM_OK)
		rc = encode(&kept, &call->record, &call->record_len);
	free(fields);
	free(trailers);
	return rc;
}

/* told: NULL to wait. */
static int
send_job(struct idem_call *call, void (*run)(struct job *job), idem_told told, void *data)
{
	int rc;

	call->job.run = run;
	call->told = told;
	call->told_data = data;
	if (told != NULL) {
		idem_handle_post(call->idem, &call->job);
		return IDEM_OK;
	}
	rc = idem_handle_do(call->idem, &call->job);
	free(call->record); /* where nobody took it over */
	call->record = NULL;
	return rc == IDEM_OK ? call->status : rc;
}

static int
begin_by(struct idem_call *call, idem_told told, void *data)
{
	if (!idem_handle_is_ours(call->idem))
		return IDEM_E_FORKED;
	return call->job.run == NULL ? send_job(call, begin, told, data) : IDEM_E_INVALID;
}

static int
settle_by(struct idem_call *call, enum settling settling, idem_told told, void *data)
{
	int rc = check(call, IDEM_EXECUTE);

	if (rc != IDEM_OK)
		return rc;
	call->settling = settling;
	return send_job(call, settle, told, data);
}

static int
finish_by(struct idem_call *call, enum settling settling, const struct idem_response *response,
          idem_told told, void *data)
{
	int rc = check(call, IDEM_EXECUTE);

	if (rc == IDEM_OK)
		rc = make_record(call, response);
	return rc == IDEM_OK ? settle_by(call, settling, told, data) : rc;
}

/* response: NULL if it was not done. */
static int
resolve_by(struct idem_call *call, const struct idem_response *response, idem_told told, void *data)
{
	int rc = check(call, IDEM_IN_DOUBT);

	if (rc == IDEM_OK && response != NULL)
		rc = make_record(call, response);
	return rc == IDEM_OK ? send_job(call, resolve, told, data) : rc;
}

int
idem_call_begin(struct idem_call *call)
{
	return begin_by(call, NULL, NULL);
}

int
idem_call_begin_async(struct idem_call *call, idem_told told, void *data)
{
	return begin_by(call, told, data);
}

int
idem_finish(struct idem_call *call, const struct idem_response *response)
{
	return finish_by(call, FINISH, response, NULL, NULL);
}

int
idem_refuse(struct idem_call *call, const struct idem_response *response)
{
	return finish_by(call, REFUSE, response, NULL, NULL);
}

int
idem_release(struct idem_call *call)
{
	return settle_by(call, RELEASE, NULL, NULL);
}

int
idem_call_set_cause(struct idem_call *call, const char *cause)
{
	if (!idem_handle_is_ours(call->idem))
		return IDEM_E_FORKED;
	if (!idem_cause_is_valid(cause))
		return IDEM_E_INVALID;
	memcpy(call->cause, cause, strlen(cause) + 1);
	return IDEM_OK;
}

int
idem_abandon(struct idem_call *call)
{
	return settle_by(call, ABANDON, NULL, NULL);
}

int
idem_finish_async(struct idem_call *call, const struct idem_response *response, idem_told told, void *data)
{
	return finish_by(call, FINISH, response, told, data);
}

int
idem_refuse_async(struct idem_call *call, const struct idem_response *response, idem_told told, void *data)
{
	return finish_by(call, REFUSE, response, told, data);
}

int
idem_release_async(struct idem_call *call, idem_told told, void *data)
{
	return settle_by(call, RELEASE, told, data);
}

int
idem_abandon_async(struct idem_call *call, idem_told told, void *data)
{
	return settle_by(call, ABANDON, told, data);
}

int
idem_resolve_done(struct idem_call *call, const struct idem_response *response)
{
	return resolve_by(call, response, NULL, NULL);
}

int
idem_resolve_retry(struct idem_call *call)
{
	return resolve_by(call, NULL, NULL, NULL);
}

int
idem_resolve_done_async(struct idem_call *call, const struct idem_response *response, idem_told told,
                        void *data)
{
	return resolve_by(call, response, told, data);
}

int
idem_resolve_retry_async(struct idem_call *call, idem_told told, void *data)
{
	return resolve_by(call, NULL, told, data);
}

void
idem_call_free(struct idem_call *call)
{
	if (call == NULL || !idem_handle_is_ours(call->idem))
		return;
	call->job.run = free_call;
	idem_handle_post(call->idem, &call->job);
}
