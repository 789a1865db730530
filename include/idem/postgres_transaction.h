/*
 * idem/postgres_transaction.h - a response, recorded in the transaction of a service's own work.
 *
 * For services whose data are in the database of Idem's PostgreSQL store.  The work and the record of its
 * response are committed together, or neither is: a crash at any instant leaves a key whose retry either
 * replays the response or executes what was never done.
 *
 *   BEGIN
 *   the work
 *   idem_postgres_finish_in_transaction()    after IDEM_OK: COMMIT; after anything else: ROLLBACK
 *   COMMIT
 *   the answer
 *
 * This header stands for itself: idem/idem.h does not include it.  Programs that use it link with libpq.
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
 * Records the response under the claim, when the transaction that is open on conn is committed.  As the last
 * statement of it: from here to the COMMIT the key's row is locked.  On schema 3, the server ends a
 * session that stays idle for longer than the setting idem.commit_timeout (2 s).
 *
 * schema: that of the store; NULL: "idem".  The role of conn needs the rights of "idem init
 * --service ROLE". Everything is the caller's, and read during the call only, which waits for the server.
 *
 * The record has the status (200 to 999), the reason, the header fields (but for those that
 * idem_response_field_left_out() names), the body, and the claim's label; label, trailers and host_flags of
 * response are not looked at.  It is what every client gets, the first one too: a gateway sends it in the
 * place of whatever the service answers.
 *
 * IDEM_OK: recorded, once COMMIT has succeeded.
 * IDEM_E_LOST: not any more, for somebody else has taken the key over, or it was given up, or the claim is
 * finished already.
 * IDEM_E_INVALID: no transaction is open on conn, or the response breaks a limit.
 * IDEM_E_NOMEM.
 * IDEM_E_UNAVAILABLE: the server refused, or is gone: a serialization failure, a deadlock, missing rights.
 * What is on conn tells more (PQstatus(), PQtransactionStatus()).
 *
 * After anything but IDEM_OK the transaction must be rolled back; the server commits it no more, but after
 * IDEM_E_INVALID and IDEM_E_NOMEM, when it was not asked.  why (cap bytes, NUL included; cap may be 0) gets
 * one sentence, or "" after IDEM_OK.
 *
 * Threads: as libpq has it, one at a time for each connection.
 */
IDEM_API int idem_postgres_finish_in_transaction(struct pg_conn *conn, const char *schema,
                                                 const struct idem_claim *claim,
                                                 const struct idem_response *response, char *why,
                                                 size_t cap) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
