/* What Idem uses of libpq.  lib/wasm/postgres/ has the connections and results, and knows these numbers. */
#pragma once
#include <imported.h>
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
	char extra[1]; /* goes on to its NUL */
} PGnotify;

typedef enum { CONNECTION_OK, CONNECTION_BAD, CONNECTION_STARTED } ConnStatusType;
typedef enum {
	PGRES_POLLING_OK = CONNECTION_OK,
	PGRES_POLLING_FAILED = CONNECTION_BAD,
	PGRES_POLLING_WRITING = CONNECTION_STARTED,
	PGRES_POLLING_READING
} PostgresPollingStatusType;
typedef enum { PGRES_FATAL_ERROR, PGRES_COMMAND_OK, PGRES_TUPLES_OK } ExecStatusType;
enum { PQTRANS_IDLE = 'I', PQTRANS_ACTIVE = 'A', PQTRANS_INTRANS = 'T', PQTRANS_INERROR = 'E' };
enum { PG_DIAG_SEVERITY_NONLOCALIZED = 'V', PG_DIAG_SQLSTATE = 'C', PG_DIAG_MESSAGE_PRIMARY = 'M' };

/* Node connects and writes in the background. */
#define PQconnectPoll(conn) ((PostgresPollingStatusType)PQstatus(conn))
#define PQsetnonblocking(conn, on) 0
#define PQflush(conn) 0
#define PQhostaddr(conn) ""
#define PQsocket(conn) ((int)(conn))
#define PQgetCancel(conn) (conn)
#define PQfreeCancel(cancel) ((void)0)
#define PQfreemem free

PQconninfoOption *IMPORTED(PQconninfoParse)(const char *uri, char **ret_error);
PQconninfoOption *IMPORTED(PQconninfo)(PGconn *conn);
void PQconninfoFree(PQconninfoOption *options);

PGconn *IMPORTED(PQconnectStartParams)(const char *const *names, const char *const *values, int expands);
ConnStatusType IMPORTED(PQstatus)(const PGconn *conn);
int IMPORTED(PQtransactionStatus)(const PGconn *conn);
char *IMPORTED(PQerrorMessage)(const PGconn *conn);
char *IMPORTED(PQhost)(const PGconn *conn);
char *IMPORTED(PQport)(const PGconn *conn);
char *IMPORTED(PQuser)(const PGconn *conn);
int IMPORTED(PQbackendPID)(const PGconn *conn);
int IMPORTED(PQconnectionUsedPassword)(const PGconn *conn);
void IMPORTED(PQsetNoticeReceiver)(PGconn *conn, void (*receive)(void *, const PGresult *), void *data);
void IMPORTED(PQcancel)(PGcancel *cancel, char *error, int cap);
void IMPORTED(PQfinish)(PGconn *conn);

int IMPORTED(PQsendQuery)(PGconn *conn, const char *statements);
int IMPORTED(PQsendQueryParams)(PGconn *conn, const char *statement, int count, const Oid *types,
                                const char *const *values, const int *lengths, const int *formats,
                                int result_format);
int IMPORTED(PQconsumeInput)(PGconn *conn);
int IMPORTED(PQisBusy)(PGconn *conn);
/* The connection must not be busy. */
PGresult *IMPORTED(PQgetResult)(PGconn *conn);
PGnotify *IMPORTED(PQnotifies)(PGconn *conn);
PGresult *PQexec(PGconn *conn, const char *statements);
PGresult *PQexecParams(PGconn *conn, const char *statement, int count, const Oid *types,
                       const char *const *values, const int *lengths, const int *formats, int result_format);

ExecStatusType IMPORTED(PQresultStatus)(const PGresult *result);
char *IMPORTED(PQresultErrorMessage)(const PGresult *result);
char *IMPORTED(PQresultErrorField)(const PGresult *result, int code);
int IMPORTED(PQntuples)(const PGresult *result);
int IMPORTED(PQnfields)(const PGresult *result);
int IMPORTED(PQfnumber)(const PGresult *result, const char *name);
char *IMPORTED(PQgetvalue)(const PGresult *result, int row, int field);
int IMPORTED(PQgetlength)(const PGresult *result, int row, int field);
int IMPORTED(PQgetisnull)(const PGresult *result, int row, int field);
PGresult *IMPORTED(PQmakeEmptyPGresult)(PGconn *conn, ExecStatusType status);
int IMPORTED(PQsetResultAttrs)(PGresult *result, int count, PGresAttDesc *fields);
int IMPORTED(PQsetvalue)(PGresult *result, int row, int field, char *value, int len);
void IMPORTED(PQclear)(PGresult *result);
