/* The part of libpq that is in C: the functions that block, and the freeing of options. */
#include <libpq-fe.h>
#include <poll.h>

void
PQconninfoFree(PQconninfoOption *options)
{
	for (PQconninfoOption *each = options; each != NULL && each->keyword != NULL; each++) {
		free(each->keyword);
		free(each->compiled);
		free(each->val);
	}
	free(options);
}

/* Returns NULL if the connection breaks. */
static PGresult *
await_last_result(PGconn *conn)
{
	struct pollfd socket = {.fd = PQsocket(conn), .events = POLLIN};
	PGresult *last = NULL, *result;

	while (PQisBusy(conn) != 0)
		if (poll(&socket, 1, -1) < 0 || PQconsumeInput(conn) == 0)
			return NULL;
	while ((result = PQgetResult(conn)) != NULL) {
		PQclear(last);
		last = result;
	}
	return last;
}

PGresult *
PQexec(PGconn *conn, const char *statements)
{
	return PQsendQuery(conn, statements) != 0 ? await_last_result(conn) : NULL;
}

PGresult *
PQexecParams(PGconn *conn, const char *statement, int count, const Oid *types, const char *const *values,
             const int *lengths, const int *formats, int result_format)
{
	if (PQsendQueryParams(conn, statement, count, types, values, lengths, formats, result_format) == 0)
		return NULL;
	return await_last_result(conn);
}
