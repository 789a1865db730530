/* A connection to the server of a PostgreSQL store, for what is none of the store's own steps. */
#ifndef IDEM_SCHEMA_SERVER_H
#define IDEM_SCHEMA_SERVER_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "../stores/uri.h"

#define POSTGRES_WHY_MAX 512

/* The version of the schema that this program makes and uses, and the revision that it makes. */
extern const int postgres_schema_version, postgres_schema_revision;

struct postgres_server {
	PGconn *connection;
	bool rival;               /* another host of the URI is an older primary */
	bool has_identity;        /* it has told its system identifier and timeline */
	int version;              /* of the schema; set by postgres_server_look(), as are the next two */
	int revision;             /* of the schema's functions */
	bool is_fast_path_denied; /* this role lacks a right that the fast path needs */
	unsigned connections;     /* as the URI says */
	char schema[64];          /* as the URI says, but see names_public */
	bool names_public;        /* schema=public is "idem", unless a connection finds Idem's tables there */
	char why[POSTGRES_WHY_MAX]; /* the last that went wrong, as one line */
	char sqlstate[6];           /* of the last postgres_server_run(); "": none */
};

/* Only what the URI says: true if it is sensible, else why. */
bool postgres_server_schema(struct postgres_server *server, const char *uri);
/* False: why. */
bool postgres_server_connect(struct postgres_server *server, const struct store_uri *uri,
                             uint64_t timeout_ms);
void postgres_server_close(struct postgres_server *server);

/* The answer to a statement; NULL: why.  PQclear() it. */
PGresult *postgres_server_ask(struct postgres_server *server, const char *statement);
/* Statements, which answer nothing.  False: why. */
bool postgres_server_run(struct postgres_server *server, const char *statements);

enum schema_is {
	SCHEMA_UNKNOWN, /* why */
	SCHEMA_MISSING,
	SCHEMA_FOREIGN, /* one of that name, and not Idem's */
	SCHEMA_OUTDATED,
	SCHEMA_CURRENT,
	SCHEMA_TOO_NEW,
};

/* For SCHEMA_OUTDATED and SCHEMA_TOO_NEW, "why" has the refusal and its cure. */
enum schema_is postgres_server_look(struct postgres_server *server);
/* After postgres_server_look(): says what an older revision does, as in "the schema ...", or returns nullptr.
 */
const char *postgres_server_explain_revision(const struct postgres_server *server);
/* After postgres_server_look(): says how to grant the fast path, or returns NULL if the role has it. */
const char *postgres_server_advise_fast_path(const struct postgres_server *server);

#endif
