/*
 * Calls the API's whoami route, which returns the current user.  The call imitates the gateway's
 * (nginx/request/whoami.c).
 */
#include <string.h>

#include "base/bytes.h"
#include "setup/setup.h"

#define USER_MAX 255

struct answer {
	struct probe_response response;
	const char *user; /* NULL if the response names no user */
};

/* Returns the string or integer at the pointer, or NULL. */
static const char *
find_member(struct text json, const char *place)
{
	static const struct idem_body_rules rules = {.keep_json = true, .json_max = (size_t)1024 * 1024};
	struct idem_pointer *pointer = NULL;
	struct idem_body *body = NULL;
	struct idem_bytes text;
	const char *member = NULL;

	if (idem_pointer_parse(idem_bytes_of(place), &pointer) == IDEM_OK &&
	    idem_body_new(&rules, &body) == IDEM_OK && idem_body_add(body, json.data, json.len) == IDEM_OK &&
	    idem_body_finish(body) == IDEM_OK && idem_body_member(body, pointer, &text) == IDEM_MEMBER_FOUND)
		member = pool_copy(text.data, text.len);
	idem_body_free(body);
	idem_pointer_free(pointer);
	return member;
}

static bool
ask(struct setup *setup, const struct caller *caller, const struct words *headers, struct answer *answer)
{
	const char *place = caller->words.all[2], *user;
	const struct probe_request request = {
		.upstream = setup->serve.upstreams.all[0],
		.host = setup->host,
		.path = caller->words.all[1],
		.headers = headers,
		.wanted_header = place[0] != '/' ? place + strlen("header=") : NULL,
		.as_https = true,
		.timeout_ms = SETUP_TIMEOUT_MS,
	};

	if (!probe_send(&setup->findings, &setup->serve, &request, &answer->response))
		return false;
	user = place[0] == '/' ? find_member(answer->response.body, place) : answer->response.header;
	if (answer->response.status / 100 == 2 && user != NULL && user[0] != '\0' && strlen(user) <= USER_MAX)
		answer->user = user;
	return true;
}

static const char *
suggest_pointer(struct text json)
{
	static const char *const parents[] = {"", "/user", "/data", "/data/user", "/account"};
	static const char *const names[] = {"id",   "sub",     "pk",     "_id",
	                                    "uuid", "user_id", "userId", "objectId"};

	for (size_t i = 0; i < sizeof parents / sizeof *parents; i++)
		for (size_t n = 0; n < sizeof names / sizeof *names; n++) {
			const char *place = pool_printf("%s/%s", parents[i], names[n]);

			if (find_member(json, place) != NULL)
				return pool_printf("did you mean \"%s\"?", place);
		}
	return "the id must be a string or an integer";
}

static bool
refuse(struct setup *setup, const struct caller *caller, const struct probe_response *response)
{
	const char *path = caller->words.all[1], *cure = "check the path, and the API's log";

	if (response->status / 100 == 2) {
		found_problem(&setup->findings, suggest_pointer(response->body),
		              "the answer to GET %s has no id at %s", path, caller->words.all[2]);
		return false;
	}
	if (response->location != NULL)
		cure = pool_printf(
			"Idem does not follow the redirect to %s: give the final path, or sign in again",
			response->location);
	else if (response->status == 401 || response->status == 403)
		cure = "the API refuses the credential: give its whole header, such as \"Cookie: "
		       "sessionid=...\"";
	else if (probe_may_need_host(response))
		cure = "if the API checks the host, pass its public name as --host";
	found_problem(&setup->findings, cure, "GET %s answers %ld", path, response->status);
	return false;
}

/* Some APIs want a second header, such as the application's id.  Tells whether the user has added any. */
static bool
add_header(const struct setup *setup, const struct caller *caller, const struct probe_response *response,
           struct words *headers)
{
	size_t count = headers->count;

	if (setup->yes || setup->credential_file != NULL ||
	    (response->status != 400 && response->status != 401 && response->status != 403))
		return false;
	(void)printf(
		"   GET %s answers %ld. If the API needs another header too, give it as \"Name: value\".\n",
		caller->words.all[1], response->status);
	return credential_parse(caller, terminal_ask_secret("Another header (hidden; Enter to go back)"),
	                        headers) &&
	       headers->count > count;
}

/*
 * Tells whether the user's id is part of the credential, and so may be secret.  Only a long id counts: a
 * short one may match by chance, or be a harmless user id in a cookie.
 */
static bool
repeats_credential(const char *user, const struct words *headers)
{
	for (size_t i = 0; i < headers->count; i++)
		if (strlen(user) >= 16 && strstr(headers->all[i], user) != NULL)
			return true;
	return false;
}

bool
setup_check_whoami(struct setup *setup, const struct caller *caller, struct words *headers)
{
	struct findings *findings = &setup->findings;
	struct answer guest = {0}, member = {0};

	if (!ask(setup, caller, NULL, &guest) ||
	    (headers->count > 0 && !ask(setup, caller, headers, &member)))
		return false;
	if (guest.user != NULL) {
		found_problem(findings, "choose an id that the API returns only for users who are logged in",
		              "without a credential, the caller is \"%s\", so guests could get each other's "
		              "responses",
		              probe_show(idem_bytes_of(guest.user)));
		return false;
	}
	if (headers->count == 0) {
		long status = guest.response.status;

		return (status != 301 && status != 308 && status != 404 && status != 405) ||
		       refuse(setup, caller, &guest.response);
	}
	while (member.user == NULL && add_header(setup, caller, &member.response, headers))
		if (!ask(setup, caller, headers, &member))
			return false;
	if (member.user == NULL)
		return refuse(setup, caller, &member.response);
	if (repeats_credential(member.user, headers))
		found_warning(findings, "make sure that it is the user's id, and not the session's",
		              "the caller's id is part of the credential, and is not shown");
	else
		found_ok(findings, "the caller is \"%s\"", probe_show(idem_bytes_of(member.user)));
	return true;
}
