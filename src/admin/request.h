/* Parses a request to the admin API, which packaging/admin-openapi.json defines. */
#ifndef IDEM_ADMIN_REQUEST_H
#define IDEM_ADMIN_REQUEST_H

#include "../http/defaults.h"
#include "answer.h"
#include "draft.h"
#include "filter.h"

#define IDEM_ADMIN_BODY_MAX ((size_t)2 << 20)
#define IDEM_ADMIN_KEYS_MAX 1000

/*
 * The parts of an HTTP request.  Absent parts are empty.  The parser modifies these strings in place, and the
 * resulting idem_admin_request points into them.
 */
struct idem_admin_message {
	char *method;
	char *path; /* decoded, and without the API's prefix: "keys/ID" */
	char *query;
	char *if_match, *who, *why;
	struct idem_bytes body;
};

enum idem_admin_verb { IDEM_ADMIN_LIST, IDEM_ADMIN_GET, IDEM_ADMIN_RECORD, IDEM_ADMIN_RELEASE };

struct idem_admin_request {
	enum idem_admin_verb verb;
	enum idem_host host; /* the caller may set it, to choose the wording of advice */

	struct idem_filter filter;
	const char *cursor; /* or NULL */
	size_t limit;       /* or 0 */
	bool use_index;

	struct idem_id id;
	bool with_body;

	const char *if_match;
	const char *who, *why; /* for the log: without control characters or double quotes */
	bool replace, force;
	struct idem_draft draft;

	/* These own the draft's bytes. */
	json_t *json;
	unsigned char *binary;
};

/* Fills a zeroed request, or returns false with a refusal.  Call deinit() in both cases. */
bool idem_admin_request_parse(struct idem_admin_request *request, const struct idem_admin_message *message,
                              struct idem_admin_answer *refusal) IDEM_MUST_CHECK;
void idem_admin_request_deinit(struct idem_admin_request *request);

#endif
