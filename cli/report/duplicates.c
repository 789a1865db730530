/* Compares a request with earlier ones, of which it remembers about a million. */
#include <stdlib.h>
#include <sys/mman.h>

#include "report/report.h"

#define SETS 73728
#define WAYS 16
#define KEY_LIFE_S 86400
/* Two callers may well choose the same key if it is shorter. */
#define UNIQUE_KEY_LEN 16

/* The texts are hashed.  last is 0 in a new trace. */
struct trace {
	uint32_t last;
	union {
		uint32_t file; /* of a line */
		struct {
			uint32_t first, key;
		};       /* of a digest */
		struct { /* of a key */
			uint32_t caller, credential, digest, target;
			bool ran, succeeded, reused;
		};
	};
};

/* A new trace replaces the oldest of its set. */
static struct set {
	uint32_t next, forgotten; /* the latest second of a replaced trace */
	uint64_t hashes[WAYS];
	struct trace traces[WAYS];
} * lines, *keys, *digests;

/* Sets *forgot if a trace from since or later may have been replaced. */
static struct trace *
recall(struct set **sets, uint64_t hash, bool add, int64_t since, bool *forgot)
{
	struct set *set;
	size_t way;

	if (*sets == NULL) {
		*sets = mmap(NULL, SETS * sizeof **sets, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS,
		             -1, 0);
		if (*sets == MAP_FAILED)
			exit_without_memory();
		(void)madvise(*sets, SETS * sizeof **sets, MADV_HUGEPAGE); /* only for speed */
	}
	set = *sets + hash % SETS;
	for (way = 0; way < WAYS; way++)
		if (set->hashes[way] == hash)
			return &set->traces[way];
	*forgot |= set->forgotten != 0 && set->forgotten >= since;
	if (!add)
		return NULL;
	way = set->next++ % WAYS;
	if (set->traces[way].last > set->forgotten)
		set->forgotten = set->traces[way].last;
	set->hashes[way] = hash;
	return memset(&set->traces[way], 0, sizeof *set->traces);
}

static inline __attribute__((always_inline)) void
prefetch(const struct set *sets, uint64_t hash)
{
	for (size_t at = 0; sets != NULL && at <= offsetof(struct set, traces); at += 64)
		__builtin_prefetch((const char *)&sets[hash % SETS] + at);
}

/* Each look-up misses the processor's caches.  Started together, they wait for memory only once. */
void
report_prefetch(const struct report *report, const struct entry *entry)
{
	uint64_t digest = hash_text(0, entry->digest) + entry->second / report->window_s;

	prefetch(lines, entry->hash);
	prefetch(keys, hash_text(0, entry->key));
	prefetch(digests, digest - 1);
	prefetch(digests, digest);
}

/* Without a request_id, equal lines of one file are different requests. */
bool
report_has_line(struct report *report, const struct entry *entry, uint32_t file)
{
	struct trace *line = recall(&lines, entry->hash, true, entry->second, &report->forgot_requests);

	if (line->last != 0)
		return line->file != file || !is(entry->request_id, "");
	*line = (struct trace){entry->second, .file = file};
	return false;
}

/* To repeat a request that was turned down is no duplicate.  499 means that the client left. */
static bool
may_have_run(const struct entry *entry)
{
	return !is(entry->cause, "") ||
	       (!is(entry->idempotency, "released") && (entry->status[0] != '4' || is(entry->status, "499")));
}

static unsigned
compare_key(struct report *report, const struct entry *entry, unsigned facts)
{
	const char *len = strchr(entry->key, ':');
	bool unique = len == NULL || strtol(len + 1, NULL, 10) >= UNIQUE_KEY_LEN;
	const char *who = !is(entry->caller, "")       ? entry->caller
	                  : !is(entry->credential, "") ? entry->credential
	                                               : entry->client;
	struct trace now = {entry->second,
	                    .caller = (uint32_t)hash_text(0, who),
	                    .credential = (uint32_t)hash_text(0, entry->credential),
	                    .digest = (uint32_t)hash_text(0, entry->digest),
	                    .target = (uint32_t)hash_text(hash_text(hash_text(0, entry->method), entry->uri),
	                                                  entry->agent),
	                    .ran = !(facts & FACT(RECOGNISED)) && may_have_run(entry),
	                    .succeeded = entry->status[0] == '2'};
	struct trace *before = recall(&keys, hash_text(unique ? 0 : now.caller, entry->key), true,
	                              (int64_t)now.last - KEY_LIFE_S, &report->forgot_keys);
	long long gap = llabs((long long)now.last - before->last);
	bool same_caller = before->caller == now.caller;

	if (gap <= KEY_LIFE_S && (same_caller || before->target == now.target)) {
		if (before->credential != now.credential && before->target == now.target)
			facts |= FACT(RENEWED) |
			         (same_caller || !before->ran || is(entry->code, "token-invalid") ||
			                          (facts & FACT(RECOGNISED))
			                  ? 0
			                  : FACT(NEW_CALLER));
		if (facts & FACT(RECOGNISED))
			facts |= before->reused && same_caller                 ? FACT(REUSED)
			         : before->succeeded && gap > report->window_s ? FACT(LATE)
			                                                       : 0;
		else if (before->ran && !is(entry->digest, ""))
			facts |= !same_caller || before->digest == now.digest ? FACT(KEYED)
			         : is(entry->id, "")                          ? FACT(REUSED)
			                                                      : 0;
		now.ran |= before->ran;
	}
	now.reused = facts & FACT(REUSED);
	*before = now;
	return facts;
}

/* A digest has a trace for each window of time, so that the lines may come in any order. */
static unsigned
compare_digest(struct report *report, const struct entry *entry, unsigned facts)
{
	uint32_t now = entry->second, key = (uint32_t)hash_text(0, entry->key);
	uint64_t hash = hash_text(0, entry->digest);
	int64_t window = report->window_s;
	bool found = false, same_key = false;

	for (int step = -1; step <= (report->last > now ? 1 : 0); step++) {
		bool add = step == 0 && may_have_run(entry);
		struct trace *trace = recall(&digests, hash + (uint64_t)(now / window + step), add,
		                             now - window, &report->forgot_requests);

		if (trace == NULL)
			continue;
		if (trace->last != 0 && trace->last >= now - window && trace->first <= now + window) {
			found = true;
			same_key |= trace->key == key;
		}
		if (add) {
			trace->first = trace->last == 0 || now < trace->first ? now : trace->first;
			trace->last = now > trace->last ? now : trace->last;
			trace->key = key;
		}
	}
	if (!found || (facts & FACT(KEYED)))
		return facts;
	return facts | (is(entry->key, "") ? FACT(KEYLESS)
	                : same_key         ? FACT(KEYED)
	                                   : FACT(KEYLESS) | FACT(NEW_KEY));
}

unsigned
report_compare(struct report *report, const struct entry *entry, unsigned facts)
{
	if ((facts & FACT(GUARDED)) && (facts & FACT(REFUSED)))
		return facts;
	if (!is(entry->key, ""))
		facts = compare_key(report, entry, facts);
	return is(entry->digest, "") || (facts & FACT(RECOGNISED)) ? facts
	                                                           : compare_digest(report, entry, facts);
}
