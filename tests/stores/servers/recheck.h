/* A store behind a proxy, on a loop where the test decides when a minute has passed. */
#ifndef IDEM_TEST_RECHECK_H
#define IDEM_TEST_RECHECK_H

#include "../tools/proxy.h"
#include "../tools/server_scene.h"

#define ANOTHER_SERVER "it is another server than before"
#define STILL_WRITABLE "the previous server still takes writes: stop the previous server"
#define UNCHECKED "cannot check that new connections reach the same server"

struct proxied {
	struct idem_loop loop;     /* the store's */
	struct idem_timer *minute; /* the one that it has set for up to a minute */
	struct server_scene scene;
	struct proxy *proxy;
	unsigned changes; /* IDEM_CONDITION_SERVER_CHANGED */
};

/* The scene is made.  Opens the store at BEFORE127.0.0.1:PROXYAFTER, and waits for so many connections. */
void proxied_open(struct proxied *proxied, unsigned server_port, const char *before, const char *after,
                  int connections);
void proxied_close(struct proxied *proxied);
/* Lets the minute pass, and nothing more. */
void proxied_begin_check(struct proxied *proxied);
/* The same, and waits until that check and the moves that it causes have ended. */
void proxied_check(struct proxied *proxied);
/* A check that makes one connection, closes it, and reports nothing. */
void proxied_assert_quiet_check(struct proxied *proxied);
/* Fails the test unless a new key is written to that server. */
void proxied_assert_at_redis(struct proxied *proxied, const struct redis_server *server);
void proxied_assert_at_postgres(struct proxied *proxied, const struct postgres_server *server);

#endif
