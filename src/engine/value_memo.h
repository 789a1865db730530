/*
 * Remembers the digests (value.h) of recent requests, so that a retry with equal bytes is not read as JSON
 * again.  Threads may share a memo.  An empty memo is all zero.
 */
#ifndef IDEM_ENGINE_VALUE_MEMO_H
#define IDEM_ENGINE_VALUE_MEMO_H

#include <stdatomic.h>
#include <string.h>

#include <idem/store.h>

#include "value.h"

#define IDEM_VALUE_MEMO_SIZE 1024

/* The name covers the request's id, so that the time of a response tells nothing about other callers. */
struct idem_memo_name {
	uint8_t b[20];
};

struct idem_value_memo {
	atomic_bool is_busy;
	struct idem_memo_entry {
		struct idem_memo_name name;
		uint8_t digest[IDEM_VALUE_DIGEST_LEN];
	} entries[IDEM_VALUE_MEMO_SIZE];
};

static inline struct idem_memo_name
idem_memo_name_request(const struct idem_id *id, const struct idem_fingerprint *fingerprint)
{
	struct idem_memo_name name;

	for (size_t i = 0; i < sizeof name.b; i++)
		name.b[i] = id->b[IDEM_ID_LEN - sizeof name.b + i] ^ fingerprint->b[i];
	return name;
}

/*
 * Locks the memo, and returns the name's entry.  Returns NULL if there is no memo, or if another thread has
 * locked it.  The caller then goes on without the memo, so that no thread ever waits.
 */
static inline struct idem_memo_entry *
idem_memo_lock_entry(struct idem_value_memo *memo, const struct idem_memo_name *name)
{
	if (memo == NULL || atomic_exchange_explicit(&memo->is_busy, true, memory_order_acquire))
		return NULL;
	return &memo->entries[(name->b[0] + 256U * name->b[1]) % IDEM_VALUE_MEMO_SIZE];
}

static inline void
idem_memo_unlock(struct idem_value_memo *memo)
{
	atomic_store_explicit(&memo->is_busy, false, memory_order_release);
}

/* Sets *ret_value, and returns ret_value->is_set.  These two functions accept NULL as the memo. */
static inline bool
idem_memo_recall(struct idem_value_memo *memo, const struct idem_memo_name *name,
                 struct idem_value *ret_value)
{
	const struct idem_memo_entry *entry = idem_memo_lock_entry(memo, name);

	ret_value->is_set = false;
	if (entry == NULL)
		return false;
	ret_value->is_set = memcmp(&entry->name, name, sizeof *name) == 0;
	if (ret_value->is_set)
		memcpy(ret_value->digest, entry->digest, sizeof entry->digest);
	idem_memo_unlock(memo);
	return ret_value->is_set;
}

static inline void
idem_memo_remember(struct idem_value_memo *memo, const struct idem_memo_name *name,
                   const struct idem_value *value)
{
	struct idem_memo_entry *entry = value->is_set ? idem_memo_lock_entry(memo, name) : NULL;

	if (entry == NULL)
		return;
	entry->name = *name;
	memcpy(entry->digest, value->digest, sizeof entry->digest);
	idem_memo_unlock(memo);
}

#endif
