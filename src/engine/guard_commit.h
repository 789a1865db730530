/*
 * Replaces the record that a handler's transaction has committed with the final response.  Not part of the
 * library's interface.
 *
 * A transaction commits its record before middleware sees the response, and middleware may hide a field.  So
 * the committed record is provisional.  The settlement that finds it writes it once more, with the final
 * response and another tag.  Until then, a duplicate is told that the request is in progress.
 *
 * If there is no final response, the committed one stands.  So it does if its owner has died: a duplicate
 * assumes that once the record is as old as a lease.
 */
#ifndef IDEM_ENGINE_GUARD_COMMIT_H
#define IDEM_ENGINE_GUARD_COMMIT_H

#include <idem/guard.h>

enum idem_commit {
	IDEM_COMMIT_NONE,     /* the settlement has found no committed record */
	IDEM_COMMIT_STANDS,   /* the client gets the committed record, which idem_guard_found() has */
	IDEM_COMMIT_REPLACED, /* the client gets the final response */
};

/* Tells whether the guard was set up with expects_commit. */
bool idem_guard_expects_commit(const struct idem_guard *guard);

/*
 * Gives such a guard the record of a whole final response, from malloc(3).  Call this before settling the
 * request.  The guard takes ownership of the record.
 */
void idem_guard_keep_final(struct idem_guard *guard, void *record, size_t len);

/*
 * Tells any guard that its handler has the claim, and so has probably committed a record.  Call this before
 * settling the request.  The guard then sends a large record only if it has found no committed one.
 */
void idem_guard_presume_commit(struct idem_guard *guard);

/* The result holds even if the settlement has failed to write the record again. */
enum idem_commit idem_guard_find_commit(const struct idem_guard *guard);

#endif
