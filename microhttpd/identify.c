/* Which operation a request asks for, and whose; or why it is refused. */
#include "adapter.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static void
refuse(struct request *request, enum idem_problem_code code, const char *detail)
{
	request->refusal = REFUSED;
	(void)idem_http_refuse(code, detail, &request->problem);
}

/* ---- the key ---- */

struct search {
	const char *name;
	size_t name_len;
	size_t lines;
	struct idem_bytes value;
};

static enum MHD_Result
look_at_field(void *cls, enum MHD_ValueKind kind, const char *name, size_t name_len, const char *value,
              size_t len)
{
	struct search *search = cls;

	(void)kind;
	if (name_len == search->name_len && strncasecmp(name, search->name, name_len) == 0) {
		search->lines++;
		search->value = (struct idem_bytes){value, len};
	}
	return MHD_YES;
}

/* False: there is none, which may be allowed, or it is refused. */
static bool
read_key(struct request *request, struct idem_key *ret_key)
{
	const struct idem_mhd_settings *settings = &request->mhd->settings;
	struct search search = {.name = settings->key_field, .name_len = strlen(settings->key_field)};
	enum idem_http_step step;

	(void)MHD_get_connection_values_n(request->connection, MHD_HEADER_KIND, look_at_field, &search);
	step = idem_http_read_key(&request->mhd->rules, search.lines, search.value, request->detail, ret_key,
	                          &request->problem);
	if (step == IDEM_HTTP_ANSWER)
		request->refusal = REFUSED;
	return step == IDEM_HTTP_CLAIM;
}

/* ---- the scope ---- */

static bool
read_scope(struct request *request, struct idem_bytes *ret_scope)
{
	static const char name[] = "Authorization";
	const struct idem_mhd_settings *settings = &request->mhd->settings;
	struct idem_bytes scope = {0};
	const char *value = NULL;

	if (settings->scope != NULL) {
		if (!settings->scope(settings->scope_cls, request->connection, &scope)) {
			refuse(request, IDEM_PROBLEM_STORE_UNAVAILABLE,
			       "The service cannot identify the caller at the moment. Try again.");
			return false;
		}
	} else if (MHD_lookup_connection_value_n(request->connection, MHD_HEADER_KIND, name, sizeof name - 1,
	                                         &value, &scope.len) == MHD_YES) {
		scope.data = value;
	}
	if (scope.len == 0 && settings->scope_required) {
		refuse(request, IDEM_PROBLEM_SCOPE_MISSING, NULL);
		return false;
	}
	request->trust = request->mhd->has_trust || settings->scope != NULL
	                         ? request->mhd->trust
	                         : idem_http_distrust_scope(scope, (struct idem_bytes){0});
	*ret_scope = scope;
	return true;
}

/* ---- the head ---- */

static bool
is_guarded_method(const struct idem_mhd *mhd, const char *method)
{
	for (const char *const *guarded = mhd->settings.methods; *guarded != NULL; guarded++)
		if (strcmp(*guarded, method) == 0)
			return true;
	return false;
}

static unsigned
flags_of_daemon(struct request *request)
{
	const union MHD_ConnectionInfo *connection =
		MHD_get_connection_info(request->connection, MHD_CONNECTION_INFO_DAEMON);
	const union MHD_DaemonInfo *daemon;
	unsigned flags = 0;

	/* libmicrohttpd writes what it returns into the daemon */
	(void)pthread_mutex_lock(&request->mhd->lock);
	daemon = connection != NULL ? MHD_get_daemon_info(connection->daemon, MHD_DAEMON_INFO_FLAGS) : NULL;
	if (daemon != NULL)
		flags = (unsigned)daemon->flags;
	(void)pthread_mutex_unlock(&request->mhd->lock);
	return flags;
}

/* The select(2) loop of libmicrohttpd 1.0 skips all connections after one that closes or is suspended. */
static void
warn_of_select(const struct idem_mhd *mhd)
{
	static atomic_bool warned;

	if (strncmp(MHD_get_version(), "1.0.", 4) == 0 && !atomic_exchange(&warned, true))
		idem_mhd_trouble(mhd, "With select(2), libmicrohttpd 1.0 can leave a request unanswered: "
		                      "start the daemon with MHD_USE_AUTO.");
}

/* Whether the request's thread serves others too, and, if so, can leave it alone. */
static void
look_at_daemon(struct request *request)
{
	/* that the daemon was started with has a second bit, which is dropped where nobody needs it */
	static const unsigned suspends = MHD_ALLOW_SUSPEND_RESUME & ~(unsigned)MHD_USE_ITC;
	unsigned flags = flags_of_daemon(request);
	bool is_external = (flags & MHD_USE_INTERNAL_POLLING_THREAD) == 0;

	request->must_not_wait = (flags & MHD_USE_THREAD_PER_CONNECTION) == 0;
	if (!request->must_not_wait)
		return;
	if ((flags & suspends) == 0) {
		request->refusal = NO_SUSPENSION;
		idem_mhd_trouble(request->mhd,
		                 "Cannot execute a guarded request, because its connection cannot be "
		                 "suspended: start the daemon with MHD_ALLOW_SUSPEND_RESUME.");
	} else if (is_external && request->mhd->settings.wake == NULL) {
		request->refusal = NO_SUSPENSION;
		idem_mhd_trouble(request->mhd,
		                 "Cannot execute a guarded request, because nothing would wake the "
		                 "external event loop: set settings.wake.");
	} else if ((flags & (MHD_USE_POLL | MHD_USE_EPOLL)) == 0) {
		warn_of_select(request->mhd);
	}
}

static void
look_at_length(struct request *request)
{
	const char *length =
		MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, "Content-Length");

	/* libmicrohttpd has read it before and taken it for a number */
	if (length != NULL && strtoull(length, NULL, 10) > request->mhd->settings.max_request)
		request->refusal = TOO_LARGE;
}

bool
idem_mhd_examine(struct request *request, const char *method)
{
	struct idem_bytes scope;
	struct idem_key key;
	const char *type = MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, "Content-Type");
	bool has_key;

	request->stage = UNGUARDED;
	if (!is_guarded_method(request->mhd, method))
		return true;
	has_key = read_key(request, &key);
	if (!has_key && request->refusal == NOT_REFUSED)
		return true;
	request->stage = UPLOADING;
	if (has_key && read_scope(request, &scope) &&
	    idem_id_make(scope, &key, &request->claim.id) != IDEM_OK)
		return false;
	look_at_length(request);
	if (request->refusal != NOT_REFUSED)
		return true;
	look_at_daemon(request);
	return idem_body_new(&request->mhd->settings.body_rules, &request->hashed) == IDEM_OK &&
	       (type == NULL ||
	        idem_body_set_type(request->hashed, (struct idem_bytes){type, strlen(type)}) == IDEM_OK);
}

/* ---- the whole ---- */

static void
make_label(struct request *request, const char *url, const char *method)
{
	struct idem_bytes *label = &request->claim.label;

	if (snprintf(request->label, sizeof request->label, "%s %s", method, url) < 0)
		return;
	*label = (struct idem_bytes){request->label, strlen(request->label)};
	label->len = idem_http_cut_label(*label);
}

int
idem_mhd_identify(struct request *request, const char *url, const char *method)
{
	size_t len = strlen(method) + 1 + strlen(request->target);
	char *operation = malloc(len + 1);
	int rc;

	if (operation == NULL)
		return IDEM_E_NOMEM;
	(void)snprintf(operation, len + 1, "%s %s", method, request->target);
	rc = idem_body_finish(request->hashed);
	if (rc == IDEM_OK)
		rc = idem_fingerprint_make((struct idem_bytes){operation, len}, request->hashed,
		                           &request->claim.fingerprint);
	if (rc == IDEM_OK)
		rc = idem_fingerprint_former((struct idem_bytes){operation, len}, request->hashed,
		                             &request->former);
	free(operation);
	request->claim.wait_ms = request->mhd->settings.wait_ms;
	if (request->mhd->settings.label)
		make_label(request, url, method);
	return rc;
}
