/*
 * Checks on each new connection that the server can record responses.  If a server accepted claims but no
 * records, every request would be executed, and every key would end in doubt.
 *
 * The check runs the claim script and the record script (../script.c) with a deadline in the past, so they
 * only read the clock.  A connection is refused only on proof that a claim would work and its record would
 * not.
 */
#include "health.h"

static bool
is_error(const redisReply *reply, const char *kind)
{
	return reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, kind, strlen(kind)) == 0;
}

/*
 * Tells whether the server accepted the script.  A permission error for TIME also counts as accepted, because
 * the script was compiled before it called TIME.
 */
static bool
has_run(const redisReply *reply)
{
	return reply->type == REDIS_REPLY_ARRAY ||
	       (is_error(reply, "ERR") && idem_redis_is_denied(reply->str));
}

static void
report_unchecked(struct link *link, const redisReply *reply)
{
	idem_report(&link->shared->core.reporter, TROUBLE_UNCHECKED,
	            "%s: whether it can record responses cannot be checked: %s", link->base.server,
	            reply->type == REDIS_REPLY_ERROR ? reply->str
	                                             : "the server does not show permissions "
	                                               "to scripts");
}

static void
handle_claim_reply(struct command *command, const redisReply *reply)
{
	struct link *link = CONTAINER_OF(command, struct link, probe[0]);

	if (reply == NULL)
		return;
	link->takes_claims = has_run(reply);
	if (is_error(reply, "NOAUTH"))
		idem_redis_login_fail(link, reply->str);
	else if (is_error(reply, "ERR") || is_error(reply, "NOPERM"))
		report_unchecked(link, reply);
	/* If INFO did not show the server's time, take it from this reply. */
	if (!link->clock_known && reply->type == REDIS_REPLY_ARRAY && reply->elements == 3 &&
	    reply->element[2]->type == REDIS_REPLY_INTEGER) {
		link->clock_known = true;
		link->clock_ms = reply->element[2]->integer - (int64_t)command->since_ms;
	}
}

/*
 * Fails the connection if the server accepts the claim script, but rejects the record script.  Errors other
 * than ERR, such as NOREPLICAS, are about the server's state and not about the script.
 */
static void
handle_record_reply(struct command *command, const redisReply *reply)
{
	struct link *link = CONTAINER_OF(command, struct link, probe[1]);
	char why[WHY_MAX];

	if (reply == NULL || !link->takes_claims || link->is_replica || has_run(reply) ||
	    !is_error(reply, "ERR"))
		return;
	(void)idem_say(why, sizeof why, 0,
	               "it cannot record responses, because it refuses a script that begins with #!lua: use "
	               "Redis 7.0 or newer, or Valkey: %s",
	               reply->str);
	idem_connection_fail(&link->base, why);
}

/*
 * Checks the user's permissions, and brings the link up.  If the user may not run SET, nothing is reported
 * here: the first claim fails and reports that.
 */
static void
handle_rights_reply(struct command *command, const redisReply *reply)
{
	struct link *link = CONTAINER_OF(command, struct link, probe[2]);
	const char *prefix = link->shared->uri.prefix;
	char why[WHY_MAX];

	if (reply == NULL)
		return;
	if (reply->type != REDIS_REPLY_STRING) {
		if (link->takes_claims)
			report_unchecked(link, reply);
	} else if (strstr(reply->str, "+set") == NULL && strstr(reply->str, "+getrange") != NULL) {
		(void)idem_say(
			why, sizeof why, 0,
			"it cannot record responses without GETRANGE: grant the user ~%s* &%s* " REDIS_RIGHTS,
			prefix, prefix);
		idem_connection_fail(&link->base, why);
		return;
	} else if (strstr(reply->str, "+set") == NULL &&
	           (strstr(reply->str, "+pttl") != NULL || strstr(reply->str, "+del") != NULL)) {
		idem_report(&link->shared->core.reporter, TROUBLE_RIGHTS,
		            "%s: replays need the command PTTL, and releases need DEL: grant the "
		            "user%s",
		            link->base.server, reply->str);
	}
	idem_redis_link_mark_up(link);
}

/*
 * Sends a script with a key, because some proxies demand one.  In a cluster, it sends no key, because the key
 * might belong to another node.
 */
static int
send_script(struct link *link, size_t number, void (*replied)(struct command *, const redisReply *),
            const char *script)
{
	static const struct idem_id zero_id;
	char name[NAME_MAX_LEN + 1];
	const struct idem_bytes key = {name, idem_redis_cell_name(link->shared->uri.prefix, &zero_id, name)};
	bool has_key = link->shared->uri.plan != PLAN_CLUSTER;
	struct idem_bytes words[8] = {
		{"EVAL", 4}, idem_redis_make_word(script), {has_key ? "1" : "0", 1}, key};
	size_t count = has_key ? 4 : 3;

	words[count++] = key; /* ARGV[1] of ../script.c: a serial number, for which any text will do */
	words[count++] = idem_redis_make_word("");
	words[count++] = idem_redis_make_word("");
	words[count++] = idem_redis_make_word("1"); /* ARGV[4]: a deadline in the past */
	link->probe[number].replied = replied;
	return idem_redis_send(link, &link->probe[number], count, words);
}

int
idem_redis_probe(struct link *link)
{
	int rc = send_script(link, 0, handle_claim_reply, link->shared->scripts[SCRIPT_NEW].text);

	if (rc == IDEM_OK)
		rc = send_script(link, 1, handle_record_reply, link->shared->scripts[SCRIPT_KNOWN].text);
	return rc == IDEM_OK ? send_script(link, 2, handle_rights_reply, idem_redis_rights_script) : rc;
}
