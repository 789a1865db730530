/* The part of libpq that Idem uses.  libpq/ implements it with the host program's PostgreSQL driver. */
#pragma once
#include <stdio.h>
#include <stdlib.h>

typedef unsigned Oid;
typedef struct pg_conn PGconn, PGcancel;
typedef struct pg_result PGresult;
typedef char PGresAttDesc;
typedef struct {
	char *keyword, *compiled, *val;
} PQconninfoOption;
typedef struct {
	char extra[1]; /* the payload, which continues past the array up to its NUL */
} PGnotify;

typedef enum { CONNECTION_OK, CONNECTION_BAD, CONNECTION_STARTED } ConnStatusType;
typedef enum {
	PGRES_POLLING_OK,
	PGRES_POLLING_FAILED,
	PGRES_POLLING_WRITING,
	PGRES_POLLING_READING
} PostgresPollingStatusType;
typedef enum { PGRES_FATAL_ERROR, PGRES_COMMAND_OK, PGRES_TUPLES_OK } ExecStatusType;
enum {
	PQTRANS_IDLE = 'I',
	PQTRANS_ACTIVE = 'A',
	PQTRANS_INTRANS = 'T',
	PQTRANS_INERROR = 'E',
	PQTRANS_UNKNOWN = '?'
};
enum { PG_DIAG_SEVERITY_NONLOCALIZED = 'V', PG_DIAG_SQLSTATE = 'C', PG_DIAG_MESSAGE_PRIMARY = 'M' };

/* Flushing and non-blocking mode need no work, because the host writes in the background. */
#define PQsetnonblocking(conn, on) 0
#define PQflush(conn) 0
#define PQgetCancel(conn) (conn)
#define PQfreeCancel(cancel) ((void)0)
#define PQfreemem free

PQconninfoOption *PQconninfoParse(const char *uri, char **ret_error);
PQconninfoOption *PQconninfo(PGconn *conn);
void PQconninfoFree(PQconninfoOption *options);

/* Waits for DNS lookups, so call it from a cooperative thread (turns.h), not from the event loop. */
PGconn *PQconnectStartParams(const char *const *names, const char *const *values, int expands);
PostgresPollingStatusType PQconnectPoll(PGconn *conn);
int PQsocket(const PGconn *conn);
ConnStatusType PQstatus(const PGconn *conn);
int PQtransactionStatus(const PGconn *conn);
char *PQerrorMessage(const PGconn *conn);
char *PQhost(const PGconn *conn);
char *PQhostaddr(const PGconn *conn);
char *PQport(const PGconn *conn);
char *PQuser(const PGconn *conn);
int PQbackendPID(const PGconn *conn);
int PQconnectionUsedPassword(const PGconn *conn);
void PQsetNoticeReceiver(PGconn *conn, void (*receive)(void *, const PGresult *), void *data);
int PQcancel(PGcancel *cancel, char *error, int cap);
void PQfinish(PGconn *conn);

int PQsendQuery(PGconn *conn, const char *statements);
int PQsendQueryParams(PGconn *conn, const char *statement, int count, const Oid *types,
                      const char *const *values, const int *lengths, const int *formats, int result_format);
int PQconsumeInput(PGconn *conn);
int PQisBusy(PGconn *conn);
/* The connection must not be busy. */
PGresult *PQgetResult(PGconn *conn);
PGnotify *PQnotifies(PGconn *conn);
PGresult *PQexec(PGconn *conn, const char *statements);
PGresult *PQexecParams(PGconn *conn, const char *statement, int count, const Oid *types,
                       const char *const *values, const int *lengths, const int *formats, int result_format);

ExecStatusType PQresultStatus(const PGresult *result);
char *PQresultErrorMessage(const PGresult *result);
char *PQresultErrorField(const PGresult *result, int code);
int PQntuples(const PGresult *result);
int PQnfields(const PGresult *result);
int PQfnumber(const PGresult *result, const char *name);
char *PQgetvalue(const PGresult *result, int row, int field);
int PQgetlength(const PGresult *result, int row, int field);
int PQgetisnull(const PGresult *result, int row, int field);
PGresult *PQmakeEmptyPGresult(PGconn *conn, ExecStatusType status);
int PQsetResultAttrs(PGresult *result, int count, PGresAttDesc *fields);
/* The cells must be set in order, row by row. */
int PQsetvalue(PGresult *result, int row, int field, char *value, int len);
void PQclear(PGresult *result);
