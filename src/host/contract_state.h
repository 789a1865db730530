/* What an exchange keeps on a route with a contract. */
#ifndef IDEM_HOST_CONTRACT_STATE_H
#define IDEM_HOST_CONTRACT_STATE_H

#include <stdlib.h>

#include "../http/submit.h"
#include "expression.h"

struct idem_contract_state {
	struct idem_key client_key; /* without its namespace; empty if it has none */
	struct idem_key former_key; /* with its namespace; empty if there is none */

	/*
	 * The values that exchange->key and former_key would have if no form field were ignored.  Set only
	 * for an event (a webhook) whose body is a form with ignored fields.  For an event in gzip with
	 * several members, whole_key is that of its packed bytes.
	 */
	struct idem_key whole_key, whole_former_key;
	struct idem_former_place former_places[3];
	size_t former_place_count;

	struct idem_writer event_space, operation;
	char peer[64];
	struct idem_bytes ignored_key; /* see idem_http_keeps_form() */
	void *ignored_memory;
	uint64_t age_ms;
	bool has_default_scope;
	struct idem_http_submit submit;
};

/* Accepts NULL. */
static inline void
idem_contract_state_free(struct idem_contract_state *state)
{
	if (state == NULL)
		return;
	free(state->event_space.bytes);
	free(state->operation.bytes);
	free(state->ignored_memory);
	free(state);
}

/* Returns NULL unless the route stops double submits. */
static inline struct idem_http_submit *
idem_exchange_submit(const struct idem_exchange *exchange)
{
	return exchange->contract != NULL && exchange->route->settings.stops_double_submits
	               ? &exchange->contract->submit
	               : NULL;
}

static inline bool
idem_exchange_is_keyless(const struct idem_exchange *exchange)
{
	return exchange->contract != NULL && exchange->contract->client_key.len == 0;
}

/* See engine/guard_submit.h.  Call this once the exchange is prepared. */
static inline bool
idem_exchange_is_click(const struct idem_exchange *exchange)
{
	return idem_http_is_click(idem_exchange_submit(exchange));
}

#endif
