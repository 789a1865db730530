/* Reads a request and its options, and finds its id and its fingerprint. */
#include <stdlib.h>
#include <string.h>

#include "../../src/engine/body.h"
#include "../../src/engine/doubt.h"
#include "exchange.h"

#define JSON_MAX ((size_t)1 << 20)

/* lib/options.js has checked and written them. */
static void
read_options(struct exchange *exchange, struct idem_bytes in)
{
	struct idem_http_rules *rules = &exchange->rules;

	*rules = (struct idem_http_rules){.key = IDEM_KEY_RULES_DEFAULT,
	                                  .outcomes = idem_judge_rules_default,
	                                  .doubt_is_5xx = true,
	                                  .hidden = exchange->hidden};
	exchange->request.policy.ttl_ms = read_time(&in);
	exchange->request.policy.lease_ms = read_time(&in);
	exchange->wait_ms = read_time(&in);
	exchange->timeout_ms = read_time(&in);
	exchange->late_ms = read_time(&in);
	rules->retry_after_ms = read_time(&in);
	rules->key_required = read_number(&in);
	rules->key.syntax = read_number(&in) ? IDEM_KEY_TEXT : IDEM_KEY_LENIENT;
	rules->in_doubt = read_number(&in);
	rules->pass_store_errors = read_number(&in);
	rules->conflict_status = read_number(&in);
	exchange->body_rules = (struct idem_body_rules){.mode = read_number(&in), .json_max = JSON_MAX};
	exchange->sends_claim = read_number(&in);
	exchange->docs_url = read_bytes(&in);
	while (in.len > 0 && rules->hidden_count < HIDDEN_MAX)
		exchange->hidden[rules->hidden_count++] = read_bytes(&in);
	exchange->request.policy.retry_in_doubt = rules->in_doubt == IDEM_HTTP_DOUBT_RETRY;
}

struct exchange *
exchange_new(struct host *host, uint32_t number, struct idem_bytes *in)
{
	struct idem_bytes texts = read_bytes(in);
	struct exchange *exchange = malloc(sizeof *exchange + texts.len);

	if (exchange == NULL)
		return NULL;
	*exchange = (struct exchange){.host = host, .number = number};
	texts.data = memcpy(exchange->texts, texts.data, texts.len);
	read_options(exchange, read_bytes(&texts));
	exchange->request.label = read_bytes(&texts);
	exchange->request.label.len = idem_http_cut_label(exchange->request.label);
	exchange->last_event_id = read_bytes(&texts);
	exchange->has_outer = read_number(&texts);
	return exchange;
}

/* A key of text comes from the program, and has none of a header's quotes and commas. */
static enum idem_http_step
read_key(const struct idem_http_rules *rules, struct idem_bytes *in, char buf[IDEM_HTTP_DETAIL_MAX],
         struct idem_key *ret_key, struct idem_problem *ret_problem)
{
	size_t lines = read_number(in);
	struct idem_bytes value = read_bytes(in);

	if (rules->key.syntax != IDEM_KEY_TEXT || lines == 0)
		return idem_http_read_key(rules, lines, value, buf, ret_key, ret_problem);
	if (idem_key_from_parts(&rules->key, &value, 1, false, ret_key, buf, IDEM_HTTP_DETAIL_MAX) != IDEM_OK)
		return idem_http_refuse(IDEM_PROBLEM_KEY_INVALID, buf, ret_problem);
	return IDEM_HTTP_CLAIM;
}

static bool
make_fingerprint(struct exchange *exchange, struct idem_bytes in, struct idem_former_fingerprints *former)
{
	struct idem_bytes operation = read_bytes(&in);
	struct idem_bytes type = read_bytes(&in);
	struct idem_body *body = NULL;
	bool made = idem_body_new(&exchange->body_rules, &body) == IDEM_OK &&
	            idem_body_set_type(body, type) == IDEM_OK &&
	            idem_body_add(body, in.data, in.len) == IDEM_OK && idem_body_finish(body) == IDEM_OK &&
	            idem_fingerprint_make(operation, body, &exchange->request.fingerprint) == IDEM_OK &&
	            idem_fingerprint_former(operation, body, former) == IDEM_OK;

	/* The key's record may be from before the switch to JSON. */
	if (made && exchange->body_rules.mode == IDEM_BODY_JSON) {
		exchange->json_too_long = in.len > JSON_MAX;
		made = idem_fingerprint_add_former(operation, IDEM_BODY_FORM_RAW, idem_body_sha256(body),
		                                   former) == IDEM_OK;
	}
	idem_body_free(body);
	return made;
}

static enum idem_trust
refine_trust(enum idem_trust trust, struct idem_bytes scope)
{
	return trust == IDEM_TRUST_UNVERIFIED ? idem_http_distrust_scope(scope, to_bytes(NULL)) : trust;
}

enum idem_http_step
identify_request(struct exchange *exchange, struct idem_bytes in, const struct idem_guard_events *events,
                 char buf[IDEM_HTTP_DETAIL_MAX], struct idem_problem *ret_problem)
{
	struct idem_key key;
	struct idem_id former_id;
	struct idem_former_fingerprints former;
	enum idem_http_step step = read_key(&exchange->rules, &in, buf, &key, ret_problem);
	struct idem_bytes scope = read_bytes(&in);
	enum idem_trust trust = read_number(&in);
	struct idem_bytes former_scope = read_bytes(&in);
	enum idem_trust former_trust = read_number(&in);

	if (step != IDEM_HTTP_CLAIM)
		return step;
	if (scope.len == 0)
		return idem_http_refuse(IDEM_PROBLEM_SCOPE_MISSING, NULL, ret_problem);
	if (idem_id_make(scope, &key, &exchange->request.id) != IDEM_OK ||
	    (former_scope.len > 0 && idem_id_make(former_scope, &key, &former_id) != IDEM_OK) ||
	    !make_fingerprint(exchange, in, &former) ||
	    idem_guard_new(exchange->host->env, &exchange->request, events, exchange, &exchange->guard) !=
	            IDEM_OK)
		return IDEM_HTTP_FAIL;
	idem_guard_set_gateway(exchange->guard, exchange->host->name);
	idem_guard_set_former(exchange->guard, &former);
	idem_guard_set_trust(exchange->guard, refine_trust(trust, scope),
	                     refine_trust(former_trust, former_scope));
	if (former_scope.len > 0)
		idem_guard_set_former_id(exchange->guard, &former_id);
	return IDEM_HTTP_CLAIM;
}
