/* A connection through the host program's PostgreSQL driver. login.c makes it, and query.c uses it. */
#ifndef IDEM_WASM_LIBPQ_CONNECTION_H
#define IDEM_WASM_LIBPQ_CONNECTION_H

#include <libpq-fe.h>

#include "../descriptors.h"

/* A server to try.  One on a Unix socket has no address. */
struct target {
	struct target *next;
	char address[INET6_ADDRSTRLEN], port[16];
	char host[];
};

/* close() frees this structure together with its descriptor. */
struct pg_conn {
	struct descriptor base;
	int fd;
	ConnStatusType status;
	char error[1024];

	/* The login. */
	PQconninfoOption *options;
	struct target *targets, *target; /* the list of servers to try, and the current one */
	bool tries_next_target;
	char user[256];
	bool used_password;
	int process;

	/* The state of queries.  The results that PQgetResult() has not returned yet are in base.received. */
	bool is_active; /* true from sending a query until PQgetResult() returns NULL */
	bool is_busy;   /* the query's answer has not arrived yet */
	bool has_news;  /* an answer or a notification has arrived since the last PQconsumeInput() */
	bool is_lost;
	char why_lost[512];
	int transaction;
	struct idem_writer notifications; /* the unread NOTIFY payloads, each preceded by its length */
	size_t notifications_taken;
	void (*receive_notice)(void *data, const PGresult *notice);
	void *notice_data;
};

/* Adds to the connection's error message. */
void connection_add_error(PGconn *conn, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Takes the host's messages after the login. */
void connection_hear(struct descriptor *descriptor, uint32_t type, struct idem_bytes rest);

#endif
