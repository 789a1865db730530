/* The servers that the URI of a Redis store leads to, asked for what is none of the store's own steps. */
#ifndef IDEM_CLI_REDIS_SERVER_H
#define IDEM_CLI_REDIS_SERVER_H

#include <stdbool.h>
#include <stdint.h>

/* What the URI says is the store's to know, and so is TLS. */
#include "stores/redis/net/net.h"

#define REDIS_WHY_MAX 512

/* What all connections to its servers need. */
struct redis_access {
	struct redis_uri uri;
	struct tls tls;
	uint64_t timeout_ms;
};

/* False: why not.  Otherwise redis_access_free() it. */
bool redis_access_read(struct redis_access *access, const char *uri, uint64_t timeout_ms,
                       char why[REDIS_WHY_MAX]);
void redis_access_free(struct redis_access *access);

struct redis_server {
	redisContext *context;
	struct stream stream; /* context's descriptor, plain or with TLS */
	int timeout_ms;
	char why[REDIS_WHY_MAX]; /* the last that went wrong */
};

/* False: why.  Otherwise redis_server_close() it; it does not move until then. */
bool redis_server_connect(struct redis_server *server, const struct redis_access *access,
                          const struct address *address, bool sentinel);
void redis_server_close(struct redis_server *server);

/* The answer to a command, words and NULL; NULL: why.  freeReplyObject() it. */
redisReply *redis_server_ask(struct redis_server *server, const char *const words[]);

/*
 * Changes id into one that the next master of a cluster has.  open: a Redis store that has done a step. *slot
 * begins as 0.  False: no master is left, or it is no cluster.
 */
bool redis_id_on_next_master(struct idem_store *open, unsigned *slot, struct idem_id *id);

#endif
