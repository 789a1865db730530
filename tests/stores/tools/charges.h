/* A service's own table, in the database of a PostgreSQL store: a charge and its response are one
 * transaction. */
#ifndef IDEM_TEST_CHARGES_H
#define IDEM_TEST_CHARGES_H

#include <libpq-fe.h>

#include <idem/claim.h>

#include "postgres_server.h"

/* Makes the table, and a connection as the role "service". */
PGconn *charges_open(const struct postgres_server *server);
/* One more connection. */
PGconn *charges_connect(const struct postgres_server *server);

/* "BEGIN", "COMMIT", ... */
bool charges_say(PGconn *conn, const char *statement);
/* Begins a transaction, charges, and records "201 paid" by the claim.  What comes next is the caller's. */
bool charges_add(PGconn *conn, const struct idem_claim *claim);

void charges_expect(const struct postgres_server *server, const char *count);

#endif
