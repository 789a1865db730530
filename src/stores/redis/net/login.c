/* Logs in on a new connection, with a password from the URI or from a file. */
#include <stdlib.h>

#include "../../server/password.h"
#include "net.h"

static const struct login *
get_login(const struct link *link)
{
	return link->kind == LINK_FOR_SENTINEL ? &link->shared->uri.sentinel_login : &link->shared->uri.login;
}

#define NOT_TAKEN "it does not take the password, or does not know the user: see "

/*
 * Explains why the login failed.  It never repeats the server's error, which quotes the password if AUTH is
 * unknown.
 */
static const char *
explain_refusal(const struct link *link, const char *error)
{
	bool is_sentinel = link->kind == LINK_FOR_SENTINEL;

	if (strncmp(error, "NOAUTH", 6) == 0)
		return is_sentinel ? "the server requires a password: add sentinel_password=PASSWORD to the "
		                     "URI"
		                   : "the server requires a password: add USER:PASSWORD@ to the URI";
	if (strncmp(error, "WRONGPASS", 9) == 0 && get_login(link)->password_file != NULL)
		return is_sentinel ? NOT_TAKEN "sentinel_password_file and sentinel_user"
		                   : NOT_TAKEN "password_file and the user in the URI";
	if (strncmp(error, "WRONGPASS", 9) == 0)
		return NOT_TAKEN "those in the URI";
	if (strncmp(error, "ERR AUTH <password> called without", 34) == 0)
		return "it has no password, and the URI gives one: remove it, or set requirepass";
	return "the server rejected AUTH: check that the command is not renamed";
}

/* A link that tries the URI's addresses in turn backs off only after all of them have refused the login. */
void
idem_redis_login_fail(struct link *link, const char *error)
{
	bool takes_turns = link->kind == LINK_FOR_SENTINEL || link->kind == LINK_FOR_SEED;

	if (takes_turns && ++link->refusals % link->shared->uri.count != 0)
		idem_connection_fail(&link->base, explain_refusal(link, error));
	else
		idem_connection_back_off(&link->base, explain_refusal(link, error));
}

static void
handle_auth_reply(struct command *command, const redisReply *reply)
{
	static const char too_many_clients[] = "ERR max number of clients reached";
	struct link *link = CONTAINER_OF(command, struct link, auth);

	if (reply == NULL || reply->type != REDIS_REPLY_ERROR)
		return;
	if (strncmp(reply->str, too_many_clients, sizeof too_many_clients - 1) == 0)
		idem_connection_fail(&link->base, too_many_clients);
	else
		idem_redis_login_fail(link, reply->str);
}

static void
send_login(struct link *link, const char *password)
{
	const char *user = get_login(link)->user;
	struct idem_bytes words[3] = {{"AUTH", 4}};
	size_t count = 1;

	if (user != NULL)
		words[count++] = idem_redis_make_word(user);
	if (password != NULL)
		words[count++] = idem_redis_make_word(password);
	link->auth.replied = handle_auth_reply;
	if ((password != NULL && idem_redis_send(link, &link->auth, count, words) != IDEM_OK) ||
	    link->shared->greet(link) != IDEM_OK)
		idem_connection_fail(&link->base, "out of memory");
}

/* ---- the file, which is read on a thread of its own ---- */

/* A read may outlive the store, so it has its own copy of the path. */
struct reading {
	struct link *link;
	const char *option;
	int status;
	char password[PASSWORD_MAX], why[WHY_MAX], path[];
};

static void
read_file(void *data)
{
	struct reading *reading = data;

	reading->status = idem_password_read(reading->option, reading->path, reading->password, reading->why,
	                                     sizeof reading->why);
}

static void
free_reading(void *data)
{
	explicit_bzero(data, sizeof(struct reading));
	free(data);
}

static void
finish_reading(void *data)
{
	struct reading *reading = data;

	reading->link->reading = NULL;
	if (reading->status == IDEM_OK)
		send_login(reading->link, reading->password);
	else
		idem_connection_fail(&reading->link->base, reading->why);
	free_reading(reading);
}

static bool
start_reading(struct link *link, const struct login *login)
{
	static const struct idem_offload_ops ops = {read_file, finish_reading, free_reading};
	size_t size = strlen(login->password_file) + 1;
	struct reading *reading = calloc(1, sizeof *reading + size);

	if (reading == NULL)
		return false;
	reading->link = link;
	reading->option = login->file_option;
	memcpy(reading->path, login->password_file, size);
	(void)idem_connection_set_events(&link->base, 0);
	if (idem_offload_start(&link->reading, link->shared->core.options.loop, &ops, reading) == IDEM_OK)
		return true;
	link->reading = NULL;
	free(reading);
	return false;
}

void
idem_redis_log_in(struct link *link)
{
	const struct login *login = get_login(link);

	link->base.state = CONNECTION_GREETING;
	idem_connection_arm(&link->base, idem_redis_get_step_ms(link, link->shared->core.options.timeout_ms));
	if (!idem_redis_wire_open(link) || (login->password_file != NULL && !start_reading(link, login)))
		idem_connection_fail(&link->base, "out of memory");
	else if (login->password_file == NULL)
		send_login(link, login->password);
}

int
idem_redis_login_check(const struct login *login, char *why, size_t cap)
{
	char password[PASSWORD_MAX];
	int rc;

	if (login->password_file == NULL)
		return IDEM_OK;
	rc = idem_password_read(login->file_option, login->password_file, password, why, cap);
	explicit_bzero(password, sizeof password);
	return rc;
}
