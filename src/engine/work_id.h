/*
 * The work id, which all attempts of one request share.  A handler uses it as the key of its jobs, so stored
 * jobs depend on it.  Not part of the library's interface.
 *
 * It is a hash of the first attempt's id and fingerprint.  So a different request that reuses a refused,
 * released or expired key does not find the earlier request's jobs.  A retry's id or fingerprint can differ
 * from the first attempt's, if the scope or the body mode has changed.  Each later attempt therefore takes
 * the work id from the cell that it replaces, and stores it in its clues (clues.h).
 */
#ifndef IDEM_ENGINE_WORK_ID_H
#define IDEM_ENGINE_WORK_ID_H

#include <idem/guard.h>

#define IDEM_WORK_ID_LEN 16

/*
 * Gets the request's work id.  Call this after idem_guard_begin() has finished.  The guard must have been set
 * up with keeps_work_id.  Returns false if memory runs out.
 */
bool idem_guard_find_work_id(const struct idem_guard *guard,
                             uint8_t ret_id[IDEM_WORK_ID_LEN]) IDEM_MUST_CHECK;

#endif
