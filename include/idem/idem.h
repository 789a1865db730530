/*
 * idem/idem.h - the headers that a program needs to guard requests.
 *
 * Read them in this order:
 *
 *  - types.h: results and units.
 *  - call.h if your threads may block, or guard.h if they run an event loop.
 *  - key.h and fingerprint.h: how a request is identified.
 *  - response.h, judge.h and problem.h: the record of a response, the outcome of a request, and Idem's own
 *    error responses.  outcome.h is the predecessor of judge.h.
 *  - open.h, and the header of your store: lmdb.h, memory.h, postgres.h or redis.h.
 *
 * Read loop.h to use your own event loop, store.h and step.h to write a store, encryption.h for key files,
 * and condition.h to monitor a store for lost keys.  claim.h lets a service record responses in its own
 * transactions.
 *
 * Two headers need other libraries, and must be included separately: postgres_transaction.h for libpq, and
 * microhttpd.h for libmicrohttpd.
 */
#ifndef IDEM_IDEM_H
#define IDEM_IDEM_H

#include <idem/call.h>
#include <idem/claim.h>
#include <idem/condition.h>
#include <idem/encryption.h>
#include <idem/fingerprint.h>
#include <idem/guard.h>
#include <idem/judge.h>
#include <idem/key.h>
#include <idem/lmdb.h>
#include <idem/loop.h>
#include <idem/memory.h>
#include <idem/open.h>
#include <idem/outcome.h>
#include <idem/postgres.h>
#include <idem/problem.h>
#include <idem/redis.h>
#include <idem/response.h>
#include <idem/step.h>
#include <idem/store.h>
#include <idem/types.h>

#endif
