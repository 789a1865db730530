/* The texts of the warnings.  A released code never changes. */
#include "catalog.h"

#include <stdio.h>

#include "../base/ascii.h"
#include "../base/bytes.h"
#include "../formats/path_secrets.h"

struct entry {
	const char *code;      /* entries that share one stand together */
	const char *node_code; /* if the Node package was released with another */
	const char *lead, *cause;

	/* The cures.  A host without one never gives the warning.  embedded is for both Node and the adapter.
	 */
	const char *gateway, *node, *adapter, *embedded;
};

static const char about_scope[] = "The scope will not hold: ";
static const char about_route[] = "A route can execute a request twice: ";

/* A new scope hides the records of the old one. */
#define GATEWAY_FORMER ", and keep the old scope as \"idempotency_former_scope\" for one ttl"
#define NODE_FORMER " Keep the old function as formerScope for one ttl."
#define ADAPTER_FORMER " Retries of earlier requests then run again, so change it while none are pending."

/* clang-format off */
static const struct entry entries[IDEM_WARN_COUNT] = {
	[IDEM_WARN_NO_RECORD] = {
		.code = "no-record",
		.node_code = "not-finished",
		.lead = about_route,
		.cause = "it sends the claim, but a handler succeeded without committing idem.finish()",
		.gateway = "call idem.finish() in every handler, or move that handler to a location that "
		           "does not send $idempotency_claim (docs/embed.md)",
		.node = "Use idem-transaction in that handler, or remove the option transaction.",
		.adapter = "Finish every claim, or do not call idem_mhd_claimed().",
	},
	[IDEM_WARN_TOKEN_EXPIRES] = {
		.code = "token-expires",
		.lead = about_scope,
		.cause = "it is a token that expires before its record does, so a retry with a new token is "
		         "executed again",
		.gateway = "use \"idempotency_token /path/to/jwks.json issuer=ISSUER audience=AUDIENCE;\" "
		           "(idem serve: --token), replace the token with $idempotency_caller in any "
		           "\"idempotency_scope\"" GATEWAY_FORMER,
		.node = "Verify the token before the guard, and let the option scope return its user's id."
		        NODE_FORMER,
		.adapter = "Let settings.scope verify the token and return its user's id." ADAPTER_FORMER,
	},
	[IDEM_WARN_OFTEN_EMPTY] = {
		.code = "often-empty",
		.lead = about_scope,
		.cause = "it is often empty, or requests with cookies share the empty scope, so callers "
		         "with equal keys get each other's responses",
		.gateway = "use \"idempotency_scope $account required;\" with a variable that names each "
		           "caller, or for sessions idempotency_whoami (idem serve: --whoami; "
		           "docs/callers.md)" GATEWAY_FORMER,
		.adapter = "Let settings.scope name each caller, and set settings.scope_required."
		           ADAPTER_FORMER,
	},
	[IDEM_WARN_COOKIE_RENEWED] = {
		.code = "cookie-renewed",
		.lead = about_scope,
		.cause = "it is a cookie that the backend renews, so a retry with the new cookie is "
		         "executed again",
		.gateway = "use \"idempotency_scope $account required;\" with the account from "
		           "\"auth_request\", or idempotency_whoami instead (idem serve: --whoami; "
		           "docs/callers.md)" GATEWAY_FORMER,
		.node = "Let the option scope return the id of the session's user." NODE_FORMER,
		.adapter = "Let settings.scope return the id of the session's user." ADAPTER_FORMER,
	},
	[IDEM_WARN_REQUEST_SIGNED] = {
		.code = "request-signed",
		.lead = about_scope,
		.cause = "it is the signature of one request, so a retry that is signed anew is executed "
		         "again",
		.gateway = "take the scope, or the fallback scope, from an \"auth_request\" that checks the "
		           "signature (docs/callers.md)" GATEWAY_FORMER,
		.node = "Check the signature before the guard, and let the option scope return the signer's "
		        "id." NODE_FORMER,
		.adapter = "Let settings.scope check the signature and return the signer's id."
		           ADAPTER_FORMER,
	},
	[IDEM_WARN_SCOPES_COLLIDE] = {
		.code = "scopes-collide",
		.node_code = "other-trust",
		.lead = about_scope,
		.cause = "a verified and an unverified request had the same scope and key, and the later "
		         "one was refused",
		.gateway = "add \"unverified\" to the scope that clients can choose, or \"verified\" if "
		           "they cannot (docs/callers.md)" GATEWAY_FORMER,
		.node = "If that was one user, let the option scope say that it is verified, or change the "
		        "option trust.",
		.adapter = "If one user is both a verified and an unverified caller, see "
		           "idem_mhd_set_trust().",
	},
	[IDEM_WARN_HOST_IGNORED] = {
		.code = "host-ignored",
		.lead = about_scope,
		.cause = "it ignores the host, so a request for \"{subject}\" found the record of another "
		         "host, and was not executed",
		.gateway = "if these are tenants, add $host to the scope, beside the caller, in a \"map\" "
		           "that stays empty for anonymous callers (docs/callers.md); add it to a fallback "
		           "scope directly" GATEWAY_FORMER,
		.node = "If these are tenants, let the option scope return the host beside the caller, and "
		        "nothing for an anonymous one." NODE_FORMER,
		.adapter = "If these are tenants, let settings.scope return the host beside the caller, and "
		           "nothing for an anonymous one." ADAPTER_FORMER,
	},
	[IDEM_WARN_CLAIM_IGNORED] = {
		.code = "claim-ignored",
		.lead = about_scope,
		.cause = "it ignores the JWT claim \"{subject}\", of which one caller has two values, so "
		         "tenants with equal keys get each other's responses",
		.gateway = "use \"idempotency_token_claim $tenant {subject} optional;\" and "
		           "\"idempotency_scope '$tenant $idempotency_caller';\", or add $tenant to the "
		           "\"idempotency_scope\" that you have (docs/callers.md)" GATEWAY_FORMER,
		.node = "Let the option scope return that claim beside the caller." NODE_FORMER,
		.adapter = "Let settings.scope return that claim beside the caller." ADAPTER_FORMER,
	},
	[IDEM_WARN_TOKEN_DROPPED] = {
		.code = "token-dropped",
		.lead = about_scope,
		.cause = "requests come from a location whose \"idempotency_token\" does not apply here, so "
		         "tokens are not verified, and a retry with a new token may be executed again",
		.gateway = "write \"idempotency_token off;\" in this location, or repeat "
		           "\"idempotency_token\" and its scope in it" GATEWAY_FORMER,
	},
	[IDEM_WARN_TOKEN_READ_EARLY] = {
		.code = "token-read-early",
		.lead = about_scope,
		.cause = "it may depend on a read of ${subject} before the token was verified, so callers "
		         "would share it, and their requests are refused",
		.gateway = "read ${subject} only in a location that has \"idempotency_token\": move each "
		           "\"set\" or \"if\" that uses it there, also if it does so through a \"map\", and "
		           "leave none in \"server\"",
	},
	[IDEM_WARN_SET_SKIPPED] = {
		.code = "set-skipped",
		.lead = about_scope,
		.cause = "it depends on a \"set ${subject}\" that nginx skips (under \"limit_except\", in a "
		         "nested location, or after \"break\" or \"last\"), or that a \"set\" in "
		         "\"server\" undoes (at \"auth_request\" or an internal redirect), so callers would "
		         "share it, and their requests are refused",
		.gateway = "replace each \"set ${subject}\" by one \"map\", or move it to where it runs, "
		           "such as the top of \"server\"",
	},
	[IDEM_WARN_KEY_NOT_FOUND] = {
		.code = "key-not-found",
		.lead = about_route,
		.cause = "almost all requests pass unguarded, because they have no key (their headers that "
		         "look like one: {subject}); Idem looks for it in {detail}",
		.gateway = "have clients send a key, or name what stays the same in their retries in this "
		           "location's \"idempotency_key\", as $http_x_event_id names the header X-Event-Id "
		           "(idem serve: --set 'PATH key=...', or for a contract --set 'contract PATH "
		           "key=...')",
		.node = "Have clients send a key, or set the option key to what stays the same in their "
		        "retries.",
		.adapter = "Have clients send a key, or set settings.key_field to a header that stays the "
		           "same in their retries.",
	},
	[IDEM_WARN_BODY_VARIES] = {
		.code = "body-varies",
		.lead = about_route,
		.cause = "ids that were handled return with other bodies, and each is executed again",
		.gateway = "if these are repeats, add \"ignore=POINTER\" for each member that changes "
		           "between them to \"idempotency_fingerprint_body json\", beside those of the "
		           "contract; different events need no change (docs/contracts.md)",
	},
	[IDEM_WARN_CALLER_CHANGED] = {
		.code = "caller-changed",
		.lead = about_scope,
		.cause = "a retry came with a new credential, so it got caller-changed instead of its "
		         "response",
		.gateway = "name callers with \"idempotency_token\" or \"idempotency_whoami\" (idem serve: "
		           "--token or --whoami; docs/callers.md)" GATEWAY_FORMER,
		.node = "Check the credential before the guard, and let the option scope return its user's "
		        "id." NODE_FORMER,
		.adapter = "Let settings.scope check the credential and return its user's id."
		           ADAPTER_FORMER,
	},
	[IDEM_WARN_HEADER_IGNORED] = {
		.code = "header-ignored",
		.lead = "Tenants may share their keys: ",
		.cause = "the scope ignores the header \"{subject}\", of which one caller has sent two "
		         "values",
		.gateway = "if it names a tenant, add it to \"idempotency_scope\", beside the caller "
		           "(docs/callers.md)" GATEWAY_FORMER,
		.node = "If it names a tenant, let the option scope return it beside the caller."
		        NODE_FORMER,
		.adapter = "If it names a tenant, let settings.scope return it beside the caller."
		           ADAPTER_FORMER,
	},
	[IDEM_WARN_SESSION_REPLAYED] = {
		.code = "session-replayed",
		.lead = "Replays are unsafe: ",
		.cause = "a guarded response sets a session cookie, and a replay would undo a logout",
		.gateway = "do not guard logins, or use \"idempotency_hide_header Set-Cookie\"",
		.adapter = "Do not guard logins, or call idem_mhd_set(mhd, \"session_cookies\", \"hide\").",
	},
	[IDEM_WARN_SETTINGS_CHANGED] = {
		.code = "settings-changed",
		.lead = "Retries can miss their records: ",
		.cause = "a path was guarded with another {subject} within the ttl, so retries of those "
		         "requests can be executed again or refused",
		.gateway = "undo the change, or keep the old value as \"idempotency_former_scope\" or "
		           "\"idempotency_former_key\" for one ttl; give other services their own store",
		.node = "Unless the new function returns the same, undo the change, or keep an old scope as "
		        "the option formerScope for one ttl. Give other services their own store.",
		.adapter = "Undo the change until none are pending. Give other services their own store.",
	},
	[IDEM_WARN_STORE_VOLATILE] = {
		.code = "store-volatile",
		.lead = "Retries can run again: ",
		.cause = "Redis has no append-only file, so it loses keys when it restarts",
		.gateway = "set appendonly yes with CONFIG SET, and then in redis.conf (docs/stores.md)",
		.embedded = "Set appendonly yes with CONFIG SET, and then in redis.conf.",
	},
	[IDEM_WARN_STORE_ON_NETWORK] = {
		.code = "store-on-network",
		.lead = "Retries can run again: ",
		.cause = "the store is on a network file system, where LMDB's locks do not work across "
		         "machines",
		.gateway = "use a local disk, Redis or PostgreSQL",
		.embedded = "Use a local disk, Redis or PostgreSQL.",
	},
	[IDEM_WARN_SCOPE_IS_ADDRESS] = {
		.code = "scope-is-address",
		.lead = "Callers may share their keys: ",
		.cause = "the scope is an IP address, which callers share, and which can change before a "
		         "retry",
		.gateway = "name the caller in \"idempotency_scope\" (docs/callers.md)" GATEWAY_FORMER,
		.node = "Let the option scope return the user's id." NODE_FORMER,
		.adapter = "Let settings.scope return the user's id." ADAPTER_FORMER,
	},
	[IDEM_WARN_SCOPE_INCOMPLETE] = {
		.code = "scope-incomplete",
		.lead = "Callers may share their keys: ",
		.cause = "a scope ends in a separator, so its last part seems to be missing",
		.gateway = "make \"idempotency_scope\" empty for such requests, with a \"map\" "
		           "(docs/callers.md)",
		.node = "Let the option scope return a list of its parts." NODE_FORMER,
		.adapter = "Let settings.scope return nothing for such requests.",
	},
	[IDEM_WARN_JOB_SCOPE_SHARED] = {
		.code = "job-scope-shared",
		.cause = "A job and an HTTP caller have the same scope, so that caller can take the job's "
		         "keys",
		.node = "Give jobs a scope of their own, such as [\"jobs\", queue], while none are pending.",
	},
	[IDEM_WARN_ISSUERS_MIXED] = {
		.code = "issuers-mixed",
		.cause = "one set of keys verifies the tokens of several issuers, so each of them can sign "
		         "for the callers of the others",
		.gateway = "add \"issuer=\" to \"idempotency_token\", and give each issuer its own location "
		           "and keys",
	},
	[IDEM_WARN_LABEL_SENSITIVE] = {
		.code = "label-sensitive",
		.lead = "Operators can read personal data: ",
		.cause = "a label seems to hold an e-mail address or a token, and labels are stored and "
		         "listed as plain text",
		.gateway = "leave that out of \"idempotency_label\" (idem serve: --set label=...)",
		.node = "Leave that out with the option label.",
		.adapter = "Switch settings.label off.",
	},
	[IDEM_WARN_CHECK_AFTER_GUARD] = {
		.code = "check-after-guard",
		.cause = "A guarded handler has answered 403, but replays skip its check of permissions",
		.node = "Put that check before the guard.",
		.adapter = "Make that check in settings.scope.",
	},
	[IDEM_WARN_PROXY_RELEASED] = {
		.code = "proxy-released",
		.lead = "A request can run twice: ",
		.cause = "a 503 with Retry-After has come through a proxy and released its key, but Varnish "
		         "also sends that after the work",
		.gateway = "make 503 unknown with \"idempotency_outcome\", or let the application send "
		           "\"Idempotency-Outcome: not-executed\" with its own (docs/outcomes.md)",
		.embedded = "Pass such a response on with \"Idempotency-Outcome: unknown\".",
	},
	[IDEM_WARN_CONFLICT_RECORDED] = {
		.code = "conflict-recorded",
		.lead = "A result may be lost: ",
		.cause = "a 409 after an earlier attempt is recorded, although it may mean that this "
		         "attempt still runs",
		.gateway = "if so, let the backend send Retry-After with it, or add 409 to "
		           "\"idempotency_unknown\"",
		.embedded = "If so, send Retry-After with it.",
	},
	[IDEM_WARN_VALIDATION_RECORDED] = {
		.code = "validation-recorded",
		.lead = "A request may be lost: ",
		.cause = "the answer to a validation of Precognition is recorded, and would be replayed to "
		         "the real submission",
		.gateway = "give validations their own keys with \"idempotency_key\", as "
		           "examples/contracts/precognition.conf does",
		.embedded = "Leave requests with the header Precognition unguarded.",
	},
	[IDEM_WARN_ERRORS_REPLAYED] = {
		.code = "errors-replayed",
		.lead = "Clients may be stuck: ",
		.cause = "recorded errors with the status {subject} are replayed to retries, even after "
		         "their cause is repaired",
		.gateway = "if nothing was done, release those keys with \"idem resolve --retry "
		           "--replace\", and let the backend send \"Idempotency-Outcome: not-executed\"",
		.embedded = "If nothing was done, release those keys with \"idem resolve --retry "
		            "--replace\", and send \"Idempotency-Outcome: not-executed\".",
	},
	[IDEM_WARN_ASK_CONSTANT] = {
		.code = "ask-constant",
		.lead = "Executions may be invented: ",
		.cause = "questions about several keys have all got the same answer, which was recorded for "
		         "each",
		.gateway = "check that the route of \"ask=\" looks the key up, and is no page for unknown "
		           "paths",
		.embedded = "Check that ask() looks the key up.",
	},
	[IDEM_WARN_DOUBT_RETRIED] = {
		.code = "doubt-retried",
		.cause = "a request was executed again after a 5xx or a lost response, as the contract "
		         "\"acp\" demands",
		.gateway = "to prevent that, set \"idempotency_in_doubt\" to \"reject\" or \"ask=\" "
		           "(docs/contracts.md)",
	},
	[IDEM_WARN_LOGIN_REPEATS] = {
		.code = "login-repeats",
		.cause = "\"auth_request {subject}\" gives its backend the method and URI of the client's "
		         "request, which that backend may execute unguarded",
		.gateway = "do not include fastcgi_params, uwsgi_params or scgi_params there "
		           "(docs/callers.md)",
	},
	[IDEM_WARN_MIRROR_UNGUARDED] = {
		.code = "mirror-unguarded",
		.cause = "\"mirror {subject}\" sends copies of requests, which are not guarded",
		.gateway = "make sure that its backend has no effects, or remove it",
	},
	[IDEM_WARN_CORS_MISSING] = {
		.code = "cors-missing",
		.cause = "a page on another origin cannot read Idem's own answers, so it cannot tell a "
		         "doubt from a network error",
		.gateway = "send Access-Control-Allow-Origin with \"add_header ... always\" "
		           "(docs/browsers.md)",
	},
	[IDEM_WARN_UPLOAD_BUFFERED] = {
		.code = "upload-buffered",
		.cause = "a resumable upload (tus) broke off before its backend got a byte, so it starts "
		         "again",
		.gateway = "set \"idempotency off\" and \"proxy_request_buffering off\" for its path "
		           "(docs/serve.md)",
	},
	[IDEM_WARN_STATUS_PUBLIC] = {
		.code = "status-public",
		.cause = "a public address has read the status page, which shows labels and has no login",
		.gateway = "restrict it with \"allow\" and \"deny\" (idem serve: give --status a private "
		           "address)",
	},
	[IDEM_WARN_ADMIN_WITHOUT_TLS] = {
		.code = "admin-without-tls",
		.cause = "the admin token has come over the network without TLS",
		.gateway = "listen on loopback or with TLS, and replace the token (docs/admin.md)",
	},
	[IDEM_WARN_REDIRECT_COMMITTED] = {
		.code = "redirect-committed",
		.lead = "A client may be stuck: ",
		.cause = "a handler with the claim has answered 307 or 308, and if it has recorded that, a "
		         "client that follows gets key-reused",
		.gateway = "answer 303 after the work",
		.embedded = "Answer 303 after the work.",
	},
	[IDEM_WARN_REDIRECT_RECORDED] = {
		.code = "redirect-recorded",
		.lead = "A client may be stuck: ",
		.cause = "a request was answered with a {subject} redirect, which counts as executed, so its "
		         "retry after a login or a correction does not run",
		.gateway = "if it leads to a login, and no work ever precedes it, name that page in "
		           "\"idempotency_login_page\" (idem serve: --set 'login_page=/login?next='); if "
		           "your 301 only ever adds a slash, set \"idempotency_outcome not-executed "
		           "status=301\"; if a path has moved, let clients use the new one "
		           "(docs/outcomes.md)",
		.node = "If it leads to a login, and no work ever precedes it, name that page in the option "
		        "loginPage. If it only adds a slash, send \"Idempotency-Outcome: not-executed\" with "
		        "it. If a path has moved, let clients use the new one.",
		.adapter = "If it leads to a login or only adds a slash, before any work, send "
		           "\"Idempotency-Outcome: not-executed\" with it. If a path has moved, let clients "
		           "use the new one.",
	},
	[IDEM_WARN_REDIRECT_LOOP] = {
		.code = "redirect-loop",
		.lead = "A client may be stuck: ",
		.cause = "a request keeps coming back to its recorded redirect, as from a page that renews "
		         "the session, and is not executed again",
		.gateway = "if no work precedes that redirect, name its target in \"idempotency_login_page\" "
		           "(idem serve: --set login_page=/refresh; docs/outcomes.md)",
		.node = "If no work precedes that redirect, name its target in the option loginPage.",
		.adapter = "If no work precedes that redirect, send \"Idempotency-Outcome: not-executed\" "
		           "with it.",
	},
	[IDEM_WARN_KEY_SHARED] = {
		.code = "key-shared",
		.lead = "Good requests may be refused: ",
		.cause = "a key that counts as random came with several credentials, and ran only for the "
		         "first, but users may derive it from one id, as in \"join-\" and an event's UUID",
		.gateway = "name callers with \"idempotency_token\" or \"idempotency_whoami\", or if their "
		           "credentials never change, set \"idempotency_new_credential execute\" for that "
		           "route (idem serve: --set 'PATH new_credential=execute'; docs/levels.md)",
		.node = "Let the option scope return { verified: id } after the login, or if credentials "
		        "never change, set the option newCredential to \"execute\".",
		.adapter = "If a caller's scope never changes, call idem_mhd_set(mhd, \"new_credential\", "
		           "\"execute\").",
	},
	[IDEM_WARN_KEY_UNRECOGNIZED] = {
		.code = "key-unrecognized",
		.lead = "A request may have run twice: ",
		.cause = "one request was executed under two credentials, with a key that looks random but "
		         "does not end in a UUID, such as a ULID or a UUID without hyphens",
		.gateway = "if all your keys are random, set \"idempotency_random_keys all\" (idem serve: "
		           "--set random_keys=all; docs/levels.md)",
		.node = "If all your keys are random, set the option randomKeys to \"all\".",
		.adapter = "If all your keys are random, call idem_mhd_set(mhd, \"random_keys\", \"all\").",
	},
	[IDEM_WARN_STORE_TOO_SMALL] = {
		.code = "store-too-small",
		.lead = "The store ",
		.cause = "is too small: at the current rate and ttl it {subject}",
		.gateway = "lower \"idempotency_ttl\", or {detail}",
		.node = "Lower the option ttl, or {detail}.",
		.adapter = "Lower ttl_ms, or {detail}.",
	},
	[IDEM_WARN_STORE_FILLING] = {
		.code = "store-filling",
		.lead = "The store ",
		.cause = "is filling up: {subject} percent are used",
		.gateway = "lower \"idempotency_ttl\", or {detail}",
		.node = "Lower the option ttl, or {detail}.",
		.adapter = "Lower ttl_ms, or {detail}.",
	},
	[IDEM_WARN_STORE] = {
		.code = "store",
		.cause = "{subject}",
		.embedded = "",
	},
	[IDEM_WARN_STORE_FULL] = {
		.code = "store",
		.cause = "The store is full",
		.node = "Give it more room, or lower the option ttl.",
		.adapter = "Give it more room, or lower ttl_ms.",
	},
	[IDEM_WARN_NOT_RECORDED] = {
		.code = "not-recorded",
		.cause = "The store failed to record a request's outcome",
		.embedded = "Idem retries until the lease expires; after that, the key is in doubt.",
	},
	[IDEM_WARN_LEASE_LOST] = {
		.code = "lease-lost",
		.cause = "A key was taken over while its handler ran, so that response is not kept",
		.node = "If this recurs, raise the option lease.",
		.adapter = "If this recurs, raise lease_ms.",
	},
	[IDEM_WARN_IN_DOUBT] = {
		.code = "in-doubt",
		.cause = "A key is in doubt, so its retries are refused",
		.node = "See why with \"npx idem-middleware list\", and end that with its command resolve.",
		.adapter = "See why with \"idem list\", and end that with \"idem resolve\".",
	},
	[IDEM_WARN_RETRY_IN_DOUBT] = {
		.code = "retry-in-doubt",
		.cause = "A retry was refused, because its key is in doubt (cause {subject})",
		.node = "Find such keys with \"npx idem-middleware list\", and end their doubt with its "
		        "command resolve or the option ask.",
		.adapter = "Find such keys with \"idem list\", and end their doubt with \"idem resolve\" or "
		           "settings.ask.",
	},
	[IDEM_WARN_LATE] = {
		.code = "late",
		.cause = "A handler has exceeded its timeout, and Idem keeps waiting to record its response",
		.node = "If it needs that long, raise the option timeout.",
	},
	[IDEM_WARN_FOREIGN_ERROR] = {
		.code = "foreign-error",
		.cause = "A handler threw an error whose status may be another API's, so its response is "
		         "recorded instead of releasing the key",
		.node = "If the error is your own and means that nothing was done, give it the property "
		        "expose, as http-errors does.",
	},
	[IDEM_WARN_TOO_MANY_WAITERS] = {
		.code = "too-many-waiters",
		.cause = "So many duplicates wait that more get in-progress at once",
		.node = "Find out why their first requests are slow, or lower the option wait.",
	},
	[IDEM_WARN_ASK_TIMEOUT] = {
		.code = "ask-failed",
		.cause = "ask() did not answer within the timeout, so the key stays in doubt",
		.node = "The next retry asks again.",
	},
	[IDEM_WARN_ASK_UNUSABLE] = {
		.code = "ask-failed",
		.cause = "ask() returned a response that shows no execution, so the key stays in doubt",
		.node = "To record one such as a 503, give it the header \"Idempotency-Outcome: executed\".",
		.adapter = "To record it, leave out its Idempotency-Outcome.",
	},
	[IDEM_WARN_BEHIND_GATEWAY] = {
		.code = "behind-gateway",
		.cause = "A request from a gateway found its key in progress",
		.embedded = "If that gateway uses this store and scope, it holds the key itself: guard the "
		            "route in only one of them.",
	},
	[IDEM_WARN_OUTCOME_INVALID] = {
		.code = "outcome-invalid",
		.cause = "The handler's Idempotency-Outcome is ignored",
		.embedded = "It must be executed, refused, not-executed or unknown.",
	},
	[IDEM_WARN_RECORD_LIMITS] = {
		.code = "record-limits",
		.cause = "A response exceeds the limits of a record, so only its status is recorded",
		.embedded = "Send fewer or shorter header fields.",
	},
	[IDEM_WARN_RECORD_DAMAGED] = {
		.code = "record-damaged",
		.cause = "Cannot read the record of a key",
		.embedded = "Check the store with \"idem verify\".",
	},
	[IDEM_WARN_RECORD_ENCRYPTED] = {
		.code = "record-encrypted",
		.cause = "The store has encrypted records, which this process cannot replay",
		.embedded = "Add key_file to the store's URI.",
	},
	[IDEM_WARN_RECORD_ROUTED] = {
		.code = "record-routed",
		.cause = "A retry got outcome-unknown, because its record has a gateway's internal "
		         "redirects, whose access control only a gateway can apply",
		.embedded = "Send such requests to the gateway.",
	},
	[IDEM_WARN_MEMORY_STORE] = {.code = "memory-store", .node = ""},
	[IDEM_WARN_WASM] = {.code = "wasm", .node = ""},
	[IDEM_WARN_STOPPED] = {.code = "stopped", .node = ""},
	[IDEM_WARN_NOT_GUARDED] = {.code = "not-guarded", .node = ""},
	[IDEM_WARN_NOT_SENT] = {.code = "not-sent", .node = ""},
	[IDEM_WARN_NOT_DECODED] = {
		.code = "not-decoded",
		.cause = "A replay keeps a coding that its client does not accept",
		.node = "",
		.adapter = "Compress only with gzip or deflate.",
	},
	[IDEM_WARN_SENT_PAST] = {.code = "sent-past", .node = ""},
	[IDEM_WARN_RESULT_NOT_KEPT] = {.code = "result-not-kept", .node = ""},
	[IDEM_WARN_STEP_MISSING] = {.code = "step-missing", .node = ""},
	[IDEM_WARN_RESULT_AFTER_RELEASE] = {.code = "result-after-release", .node = ""},
	[IDEM_WARN_RETRY_ON_FAILED] = {.code = "retry-on-failed", .node = ""},
	[IDEM_WARN_WRONG_FORM] = {.code = "wrong-form", .node = ""},
	[IDEM_WARN_COOKIES_UNSEEN] = {.code = "cookies-unseen", .node = ""},
	[IDEM_WARN_UPLOAD_BEFORE_GUARD] = {.code = "upload-before-guard", .node = ""},
	[IDEM_WARN_CLOSED_EARLY] = {.code = "closed-early", .node = ""},
	[IDEM_WARN_RESOLVED] = {.code = "resolved", .node = ""},
	[IDEM_WARN_KEY_UNREADABLE] = {.code = "key-unreadable", .gateway = ""},
	[IDEM_WARN_WHOAMI_GUEST] = {.code = "whoami-guest", .gateway = ""},
	[IDEM_WARN_SECOND_BACKEND] = {.code = "second-backend", .gateway = ""},
	[IDEM_WARN_OLD_HTTP] = {.code = "old-http", .gateway = ""},
	[IDEM_WARN_LISTS_COUPLED] = {.code = "lists-coupled", .gateway = ""},
};
/* clang-format on */

const char *
idem_warning_code(enum idem_warning warning)
{
	return entries[warning].code;
}

static const char *
get_code(const struct entry *entry, enum idem_host host)
{
	return (host & IDEM_HOSTS_NODE) != 0 && entry->node_code != NULL ? entry->node_code : entry->code;
}

static const char *
get_cure(const struct entry *entry, enum idem_host host)
{
	if ((host & IDEM_HOSTS_GATEWAY) != 0)
		return entry->gateway;
	if (entry->embedded != NULL)
		return entry->embedded;
	return host == IDEM_HOST_ADAPTER ? entry->adapter : entry->node;
}

/* Appends what fits to the text in buf. */
static void
append(char *buf, size_t size, struct idem_bytes text)
{
	size_t len = strlen(buf);

	if (text.len > 0)
		(void)snprintf(buf + len, size - len, "%.*s", (int)text.len, (const char *)text.data);
}

static void
fill_in(const char *text, struct idem_bytes subject, struct idem_bytes detail, char *buf, size_t size)
{
	buf[0] = '\0';
	for (struct idem_bytes rest = idem_bytes_of(text); rest.len > 0;) {
		append(buf, size, idem_bytes_split(&rest, '{'));
		if (rest.len > 0)
			append(buf, size,
			       idem_bytes_is(idem_bytes_split(&rest, '}'), "subject") ? subject : detail);
	}
}

void
idem_warning_word(enum idem_warning warning, enum idem_host host, struct idem_bytes subject,
                  struct idem_bytes detail, struct idem_wording *ret_wording)
{
	const struct entry *entry = &entries[warning];

	ret_wording->code = get_code(entry, host);
	ret_wording->lead = entry->lead != NULL ? entry->lead : "";
	ret_wording->is_about_scope = entry->lead == about_scope;
	fill_in(entry->cause, subject, detail, ret_wording->cause, sizeof ret_wording->cause);
	fill_in(get_cure(entry, host), subject, detail, ret_wording->cure, sizeof ret_wording->cure);
}

void
idem_warning_copy_subject(struct idem_bytes text, char ret_subject[IDEM_SUBJECT_SIZE])
{
	static const char usual[] = "abcdefghijklmnopqrstuvwxyz0123456789_-./:~,* ";
	size_t len = text.len < IDEM_SUBJECT_SIZE ? text.len : IDEM_SUBJECT_SIZE - 1;

	if (len > 0)
		memcpy(ret_subject, text.data, len);
	len = idem_path_mask(ret_subject, len, IDEM_PATH_REQUESTED);
	for (size_t i = 0; i < len; i++)
		if (memchr(usual, idem_ascii_lower(ret_subject[i]), sizeof usual - 1) == NULL)
			ret_subject[i] = '?';
	ret_subject[len] = '\0';
}

bool
idem_warning_set_add(struct idem_warning_set *set, enum idem_host host, struct idem_bytes code)
{
	bool found = false;

	for (size_t i = 0; i < IDEM_WARN_COUNT; i++)
		if (get_cure(&entries[i], host) != NULL && (idem_bytes_is(code, entries[i].code) ||
		                                            idem_bytes_is(code, get_code(&entries[i], host))))
			found = set->has[i] = true;
	return found;
}

void
idem_warning_list(enum idem_host host, char *buf, size_t size)
{
	const char *last = "";

	buf[0] = '\0';
	for (const struct entry *entry = entries; entry < entries + IDEM_WARN_COUNT; entry++) {
		if (get_cure(entry, host) == NULL || strcmp(get_code(entry, host), last) == 0)
			continue;
		last = get_code(entry, host);
		append(buf, size, idem_bytes_of(buf[0] != '\0' ? ", " : ""));
		append(buf, size, idem_bytes_of(last));
	}
}
