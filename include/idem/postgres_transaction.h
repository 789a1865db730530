/*
 * idem/postgres_transaction.h - recording a response in a service's own transaction.
 *
 * This is for services that keep their data in the database of Idem's PostgreSQL store.  The work and the
 * record of its response are committed together, or neither is.  After any crash, a retry therefore either
 * gets the record, or executes work that was never committed.
 *
 *   BEGIN
 *   do the work
 *   idem_postgres_finish_in_transaction()
 *   COMMIT after IDEM_OK, otherwise ROLLBACK
 *   send the response
 *
 * idem/idem.h does not include this header.  Programs that use it link with libpq.
 */
#ifndef IDEM_POSTGRES_TRANSACTION_H
#define IDEM_POSTGRES_TRANSACTION_H

#include <idem/claim.h>
#include <idem/response.h>

#ifdef __cplusplus
extern "C" {
#endif

struct pg_conn; /* libpq's PGconn */

/*
 * Records the response under the claim, as part of the transaction that is open on conn.  Make this its last
 * statement, because the key's row stays locked until COMMIT.  The server ends a session that
 * then idles for longer than the setting idem.commit_timeout (2 s by default).
 *
 * schema is the store's schema, or NULL for "idem".  The role of conn needs the rights that "idem init
 * --service ROLE" grants.  The call blocks until the server answers, and keeps no argument.  As with libpq,
 * only one thread at a time may use a connection.
 *
 * The record has the status (200 to 999), the reason, the header fields except those that
 * idem_response_field_left_out() names, the body, and the label of the key's lock.  The other members of
 * response are ignored.  Every client gets this record, even the first: a gateway sends it in place of the
 * service's HTTP response.
 *
 * Returns:
 *
 *  - IDEM_OK: the response is recorded once COMMIT succeeds.
 *  - IDEM_E_LOST: the key was taken over, released or given up, or has expired, or the claim is already
 *    finished.
 *  - IDEM_E_INVALID: conn has no open transaction, or one that has failed; or the response exceeds a limit,
 *    has an empty field name, or has a control character other than a tab in its reason or fields.
 *  - IDEM_E_UNAVAILABLE: the connection is lost, or the server refused the statement, as after a
 *    serialization failure, a deadlock or missing rights.  PQstatus() and PQtransactionStatus() tell these
 *    two apart.  Or libidem.so cannot load its PostgreSQL plugin.
 *  - IDEM_E_VERSION: that plugin has another version.
 *  - IDEM_E_NOMEM.
 *
 * Roll back after every error.  If the error came before the statement was sent, the server would still
 * commit the work, without a record.  why gets a message of at most cap bytes, NUL included, or "" after
 * IDEM_OK.  cap may be 0.
 */
IDEM_API int idem_postgres_finish_in_transaction(struct pg_conn *conn, const char *schema,
                                                 const struct idem_claim *claim,
                                                 const struct idem_response *response, char *why,
                                                 size_t cap) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
