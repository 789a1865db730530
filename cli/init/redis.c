/* idem init: a Redis store needs only the right to run its script. */
#include <stdio.h>

#include "client/client.h"
#include "client/redis_server.h"
#include "init/init.h"
#include "io/message.h"

/* As docs/stores.md has it, which is tested. */
static int
print_acl(const struct init_options *options)
{
	struct redis_access access;
	char why[REDIS_WHY_MAX];

	if (!redis_access_read(&access, options->uri, options->timeout_ms, why)) {
		say("%s", why);
		return EXIT_STORE;
	}
	(void)printf(
		"ACL SETUSER %s on >PASSWORD ~%s* &%s* -@all +eval +evalsha +exists +getrange +set +del "
		"+pttl +pexpire +setrange "
		"+time +publish +subscribe +unsubscribe +ping +wait +info +select +asking +cluster +scan\n",
		options->role != NULL ? options->role : "gateway", access.uri.prefix, access.uri.prefix);
	redis_access_free(&access);
	return EXIT_DONE;
}

/* A look at a cell that nobody has runs the script. */
int
init_redis(const struct init_options *options)
{
	struct client client;
	struct idem_io io;
	struct idem_id id = {{0}};
	int rc;

	if (options->print)
		return print_acl(options);
	if (!client_open(&client, options->uri, options->timeout_ms))
		return EXIT_STORE;
	rc = client_look(&client, &id, false, &io);
	client_forget(&client, &io);
	if (rc == IDEM_OK)
		(void)puts("nothing is to be made: the server carries out the store's step");
	else
		client_complain(&client, rc);
	client_close(&client);
	return rc == IDEM_OK ? EXIT_DONE : EXIT_STORE;
}
