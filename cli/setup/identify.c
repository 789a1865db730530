/* Shows which caller Idem would identify from one real credential. */
#include <string.h>
#include <time.h>

#include "base/bytes.h"
#include "setup/setup.h"
#include "tokens/jwt.h"

/*
 * A JWT that is valid for longer than this counts as a fixed API key.  Some APIs hand out JWTs that last for
 * years.
 */
#define LONG_LIFE_S ((int64_t)31 * 24 * 3600)

static bool
check_lifetime(struct setup *setup, const char *value)
{
	struct idem_jwt jwt;
	bool expires = idem_jwt_open(&jwt, idem_bytes_of(credential_skip_scheme(value))) == IDEM_JWT_OK &&
	               jwt.expires != IDEM_JWT_NEVER && jwt.expires < time(NULL) + LONG_LIFE_S;

	if (expires)
		found_problem(&setup->findings,
		              jwt.issuer.len > 0
		                      ? pool_printf("use \"oidc %s\", or whoami", probe_show(jwt.issuer))
		                      : "use whoami",
		              "the credential is a token that expires, so a retry with a new token would "
		              "look like another caller's");
	idem_jwt_close(&jwt);
	return !expires;
}

static bool
check_fixed(struct setup *setup, const struct caller *caller, const struct words *headers)
{
	const char *kind = caller->words.all[0], *name = caller->words.all[1];
	const char *value = caller->kind == CALLER_HEADER ? credential_find_header(headers, name)
	                                                  : credential_find_cookie(headers, name);

	if (caller->kind == CALLER_COOKIE)
		found_warning(&setup->findings, "for a session, use whoami",
		              "if the API renews this cookie, a retry looks like another caller's");
	if (headers->count == 0)
		return true;
	if (value == NULL || value[0] == '\0') {
		found_problem(&setup->findings, "check the name", "the credential has no %s %s", kind, name);
		return false;
	}
	if (!check_lifetime(setup, value))
		return false;
	found_ok(&setup->findings, "the caller is whoever sends these %zu characters in the %s %s",
	         strlen(value), kind, name);
	return true;
}

/* Returns "" if the user gives none, and NULL after an error. */
static const char *
get_credential(const struct setup *setup)
{
	if (setup->credential_file != NULL)
		return credential_read(setup->credential_file);
	if (setup->yes)
		return "";
	(void)puts("   To try that, paste one user's key, token or headers. It is not stored.");
	return terminal_ask_secret("Credential (hidden; Enter to skip)");
}

static bool
check_credential(struct setup *setup, const struct caller *caller, struct words *headers)
{
	const char *credential = get_credential(setup);

	if (credential == NULL || !credential_parse(caller, credential, headers))
		return false;
	if (setup->host == NULL && credential_find_header(headers, "Host") != NULL)
		setup->host = pool_printf("%s", credential_find_header(headers, "Host"));
	if (headers->count == 0)
		found_warning(&setup->findings, setup->yes ? "pass one with --credential-file" : NULL,
		              "no credential was tried");
	if (caller->kind == CALLER_OIDC)
		return setup_check_token(setup, caller, headers);
	if (caller->kind == CALLER_WHOAMI)
		return setup_check_whoami(setup, caller, headers);
	return check_fixed(setup, caller, headers);
}

bool
setup_check_caller(struct setup *setup, const char *text)
{
	struct caller caller;
	struct words headers = {0};
	bool good = caller_read(text, &caller);

	if (good && caller.kind == CALLER_SHARED)
		found_warning(&setup->findings, NULL,
		              "anybody who knows a request and its key can get its response");
	else if (good)
		good = check_credential(setup, &caller, &headers);
	words_free(&headers);
	caller_free(&caller);
	return good;
}
