/* Compares a request with earlier ones, of which it remembers about a million. */
#include <stdlib.h>
#include <sys/mman.h>

#include "base/bytes.h"
#include "http/rules.h"
#include "report/report.h"

#define SETS 73728
#define WAYS 16
/* A retry that the gateway did not recognize is found only within this time, even if the ttl is longer. */
#define KEY_LIFE_S 86400
/* Two callers may well choose the same key if it is shorter than this. */
#define UNIQUE_KEY_LEN 16
/* The default window of double-submit for a verified user.  A log is too coarse for that of others. */
#define SUBMIT_WINDOW_S 5
#define ID_BITS 0x7ffffU
#define ERROR_BITS 0x3ffU

/*
 * What is remembered of earlier requests, with texts stored as hashes.  The member last is a Unix time, or 0
 * in a new trace.  Which member of the union is used depends on how the trace is looked up.
 */
struct trace {
	uint32_t last;
	union {
		uint32_t file; /* if looked up by log line: the number of the line's file */
		uint32_t host; /* if looked up by id or caller: the host's index in report->hosts */
		/*
		 * if looked up by sender and path: hashes of the request and of its sender.  A duplicate must
		 * match both.  "submitted" is 0 if no duplicate is possible.
		 */
		struct {
			uint32_t submitted, submitter;
		};
		struct {
			uint32_t first, key;
			bool was_repeated, lost_response;
		};       /* by digest */
		struct { /* if looked up by idempotency key */
			uint32_t caller, credential, digest, target;
			unsigned id : 19;    /* 0: none */
			unsigned error : 10; /* the recorded status if it is an error, else 0 */
			unsigned ran : 1, succeeded : 1, reused : 1;
		};
	};
};

/* One bucket of a hash table.  In a full bucket, a new entry replaces the oldest. */
static struct set {
	uint32_t next, forgotten; /* forgotten: the latest Unix time in any evicted entry */
	uint64_t hashes[WAYS];
	struct trace traces[WAYS];
} * lines, *keys, *digests;

/*
 * Finds the hash table's entry for this hash.  A missing entry is added if "add" is true; otherwise the
 * result is NULL.  A miss also sets *forgot if the bucket has evicted an entry whose time was >= since.
 */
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

static void
unmap_sets(struct set **sets)
{
	if (*sets != NULL)
		(void)munmap(*sets, SETS * sizeof(struct set)); /* a failure only keeps the memory */
	*sets = NULL;
}

void
report_forget_requests(void)
{
	unmap_sets(&lines);
	unmap_sets(&keys);
	unmap_sets(&digests);
}

static inline __attribute__((always_inline)) void
prefetch(const struct set *sets, uint64_t hash)
{
	for (size_t at = 0; sets != NULL && at <= offsetof(struct set, traces); at += 64)
		__builtin_prefetch((const char *)&sets[hash % SETS] + at);
}

/* Each lookup misses the CPU's caches.  Prefetching them together makes the waits for memory overlap. */
void
report_prefetch(const struct report *report, const struct entry *entry)
{
	uint64_t digest = hash_text(0, entry->digest) + entry->second / report->window_s;

	prefetch(lines, entry->hash);
	prefetch(keys, hash_text(0, entry->key));
	prefetch(digests, digest - 1);
	prefetch(digests, digest);
}

/*
 * Remembers the line, and tells whether it was read before.  Equal lines within one file count as different
 * requests, unless they have a request_id.
 */
bool
report_has_line(struct report *report, const struct entry *entry, uint32_t file)
{
	struct trace *line = recall(&lines, entry->hash, true, entry->second, &report->forgot_requests);

	if (line->last != 0)
		return line->file != file || !is(entry->request_id, "");
	*line = (struct trace){entry->second, .file = file};
	return false;
}

/*
 * Whether the API may have executed the request.  Repeating a request that was refused, or redirected with
 * 301, is not a duplicate.
 */
static bool
may_have_run(const struct entry *entry)
{
	if (!is(entry->cause, ""))
		return true;
	if (is(entry->idempotency, "released") || is(entry->status, "301"))
		return false;
	/*
	 * 499 means that the client hung up.  If Idem logged no result, it had not yet forwarded the request.
	 */
	if (is(entry->status, "499"))
		return is(entry->mode, "") || !is(entry->idempotency, "");
	return entry->status[0] != '4';
}

/*
 * Returns the host name, which distinguishes equal keys of different tenants.  Returns "" if the host is
 * missing, an IP address or an internal name.  Also returns "" for a random key, because two tenants would
 * not choose the same one.
 */
static const char *
name_tenant(const struct entry *entry)
{
	struct idem_bytes name = idem_http_name_tenant(idem_bytes_of(entry->host));

	return name.len > 0 && !entry_has_trait(entry, "random") ? name.data : "";
}

/*
 * Sets OTHER_HOST if the gateway took the request for a retry, or for a reused key, although the key's first
 * request was for another host.
 */
static void
compare_host(struct report *report, struct request *request, const struct row *host)
{
	const struct entry *entry = request->entry;
	struct trace *first = recall(&keys, hash_text(1, entry->id), true,
	                             (int64_t)entry->second - KEY_LIFE_S, &report->forgot_keys);

	if (first->last == 0 || !is(entry->attempt, "")) {
		*first = (struct trace){entry->second, .host = host->number};
	} else if (report->hosts.rows[first->host] != host &&
	           (request->facts & (FACT(RECOGNISED) | FACT(REUSED)))) {
		request->facts &= ~(FACT(KEYED) | FACT(RECOGNISED) | FACT(PREVENTED) | FACT(REUSED));
		request->facts |= FACT(OTHER_HOST);
		request->earlier = first->last;
		request->earlier_host = report->hosts.rows[first->host]->names[0];
	}
}

/*
 * Detects one scope on two hosts: tenants' keys could then collide, even if none has yet.  Skips requests
 * with a namespace, which may keep the tenants apart.
 */
static void
compare_caller(struct report *report, struct request *request, const struct row *host)
{
	const struct entry *entry = request->entry;
	struct trace *first;

	if (is(entry->caller, "") || entry->status[0] != '2' || entry_has_trait(entry, "namespace") ||
	    request->earlier_host != NULL)
		return;
	first = recall(&keys, hash_text(2, entry->caller), true, (int64_t)entry->second - KEY_LIFE_S,
	               &report->forgot_keys);
	if (first->last == 0)
		*first = (struct trace){entry->second, .host = host->number};
	else if (report->hosts.rows[first->host] != host)
		request->earlier_host = report->hosts.rows[first->host]->names[0];
}

/*
 * Detects one scope with different credentials.  Skips cookies, which change all the time, and verified
 * callers, which are meant to have many credentials.
 */
static void
compare_credential(struct request *request)
{
	const struct entry *entry = request->entry;
	uint32_t credential = (uint32_t)hash_text(0, entry->credential);
	/*
	 * "forgot" is ignored: if recall() evicts an entry, a later pair of requests gives the same finding
	 */
	bool forgot = false;
	struct trace *first;

	if (is(entry->id, "") || is(entry->caller, "") || is(entry->credential, "") ||
	    is(entry->auth, "cookie") || entry->status[0] != '2' || entry_has_trait(entry, "verified"))
		return;
	first = recall(&lines, hash_text(hash_text(4, entry->caller), entry->auth), true, 0, &forgot);
	if (first->last == 0)
		*first = (struct trace){entry->second, .credential = credential};
	request->shares_scope = first->credential != credential;
}

/*
 * Returns RECOVERED if the retry succeeded where a guard would have replayed an error.  The log shows this
 * because an observed retry still reaches the API.
 */
static unsigned
compare_status(struct request *request, const struct trace *before, struct trace *now)
{
	const struct entry *entry = request->entry;
	long status = strtol(entry->status, NULL, 10);

	if (is(entry->idempotency, "executed"))
		now->error =
			(status >= 400 && status != 499 && is(entry->failure, "") ? (unsigned)status : 0) &
			ERROR_BITS;
	else
		now->error = before->error;
	request->earlier_error = now->error;
	return now->error != 0 && is(entry->idempotency, "replayed") && status >= 200 && status < 400
	               ? FACT(RECOVERED)
	               : 0;
}

/*
 * Whether the settings deliberately give one caller's equal keys different ids, by a namespace or a tenant in
 * the scope.
 */
static bool
is_parted(const struct entry *entry, const struct trace *before, const struct trace *now)
{
	return !entry_has_trait(entry, "random") && before->id != 0 && now->id != 0 &&
	       before->id != now->id &&
	       (before->caller == now->caller ||
	        (before->credential == now->credential && !is(entry->credential, "")));
}

static unsigned
compare_key(struct report *report, struct request *request, const char *tenant)
{
	const struct entry *entry = request->entry;
	unsigned facts = request->facts;
	const char *len = strchr(entry->key, ':');
	bool unique = !entry_has_trait(entry, "verified") &&
	              (len == NULL || strtol(len + 1, NULL, 10) >= UNIQUE_KEY_LEN);
	const char *who = !is(entry->caller, "")       ? entry->caller
	                  : !is(entry->credential, "") ? entry->credential
	                                               : entry->client;
	struct trace now = {entry->second,
	                    .caller = (uint32_t)hash_text(0, who),
	                    .credential = (uint32_t)hash_text(0, entry->credential),
	                    .digest = (uint32_t)hash_text(0, entry->digest),
	                    .target = (uint32_t)hash_text(hash_text(hash_text(0, entry->method), entry->uri),
	                                                  entry->agent),
	                    .id = (is(entry->id, "") ? 0 : hash_text(0, entry->id) | 1) & ID_BITS,
	                    .ran = !(facts & FACT(RECOGNISED)) && may_have_run(entry),
	                    .succeeded = entry->status[0] == '2'};
	struct trace *before =
		recall(&keys,
	               hash_text((unique ? 0 : now.caller) + (is(tenant, "") ? 0 : hash_text(0, tenant)),
	                         entry->key),
	               true, (int64_t)now.last - KEY_LIFE_S, &report->forgot_keys);
	long long gap = llabs((long long)now.last - before->last);
	bool same_caller = before->caller == now.caller;

	request->is_parted = is_parted(entry, before, &now);
	if (!request->is_parted && gap <= KEY_LIFE_S && (same_caller || before->target == now.target)) {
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
		request->earlier_succeeded = before->succeeded;
		request->earlier = before->last;
	}
	facts |= compare_status(request, before, &now);
	now.reused = (facts & FACT(REUSED)) != 0;
	*before = now;
	return facts;
}

/* Whether repeating the request has no second effect, as with a search or a part of an upload. */
static bool
is_harmless(const struct request *request)
{
	static const char *const methods[] = {"QUERY", "SEARCH", "PROPFIND", "REPORT"};
	static const char *const endings[] = {"/search", "/_search", "/_msearch", "/_count", "/_mget"};
	const char *ending = strrchr(request->path.normal, '/');

	for (size_t i = 0; i < sizeof methods / sizeof *methods; i++)
		if (is(request->entry->method, methods[i]))
			return true;
	for (size_t i = 0; ending != NULL && i < sizeof endings / sizeof *endings; i++)
		if (is(ending, endings[i]))
			return true;
	return entry_has_trait(request->entry, "read") || entry_has_trait(request->entry, "upload");
}

/*
 * Whether the client may have missed the API's response.  It must then retry with the same key, whereas after
 * an error from the API it may use a new one.
 */
static bool
lost_response(const struct entry *entry)
{
	return !is(entry->cause, "") || is(entry->status, "499") || is(entry->failure, "timeout") ||
	       entry_has_trait(entry, "left");
}

/*
 * Whether this request's client hung up, and *other describes its retry.  A request is logged when it ends,
 * so it can appear in the log after its retry.
 */
static bool
was_overtaken(const struct entry *entry, const struct trace *other)
{
	return entry_has_trait(entry, "left") &&
	       entry->second - strtod(entry->seconds, NULL) + 1 <= other->last;
}

/*
 * Looks for an equal request within --window.  Time is divided into intervals as long as the window, and each
 * digest has one entry per interval.  The neighboring intervals are searched too, so the log lines may come
 * in any order.
 */
static unsigned
compare_digest(struct report *report, struct request *request)
{
	const struct entry *entry = request->entry;
	unsigned facts = request->facts;
	uint32_t now = entry->second, key = (uint32_t)hash_text(0, entry->key);
	uint64_t hash =
		hash_text(entry_has_trait(entry, "forwarded") ? hash_text(0, entry->host) : 0, entry->digest);
	int64_t window = report->window_s;
	bool found = false, same_key = false, was_repeated = false, follows_loss = false;

	for (int step = -1; step <= (report->last > now ? 1 : 0); step++) {
		bool add = step == 0 && may_have_run(entry);
		struct trace *trace = recall(&digests, hash + (uint64_t)(now / window + step), add,
		                             now - window, &report->forgot_requests);

		if (trace == NULL)
			continue;
		if (trace->last != 0 && trace->last >= now - window && trace->first <= now + window) {
			found = true;
			request->earlier = trace->last;
			same_key |= trace->key == key;
			was_repeated |= trace->was_repeated;
			follows_loss = trace->lost_response || was_overtaken(entry, trace);
		}
		if (add) {
			trace->first = trace->last == 0 || now < trace->first ? now : trace->first;
			trace->last = now > trace->last ? now : trace->last;
			trace->key = key;
			trace->was_repeated = found;
			trace->lost_response = lost_response(entry);
		}
	}
	if (!found || (facts & FACT(KEYED)))
		return facts;
	if (is_harmless(request))
		return facts | FACT(HARMLESS);
	if (is(entry->key, ""))
		return facts | FACT(KEYLESS);
	if (same_key)
		return facts | FACT(KEYED);
	if (!was_repeated)
		facts |= FACT(SECOND_KEY);
	if (follows_loss)
		facts |= FACT(AFTER_LOSS);
	return facts | FACT(KEYLESS) | FACT(NEW_KEY);
}

/* Tells whether the request began at most SUBMIT_WINDOW_S after the given second. */
static bool
is_in_window(const struct entry *entry, uint32_t second)
{
	return entry->second - strtod(entry->seconds, NULL) <= (double)second + SUBMIT_WINDOW_S;
}

/*
 * Simulates the contract double-submit, to tell whether it would stop a duplicate.  The sender is identified
 * by "submit=" in entry->traits (see nginx/log/submit.c).  If a line lacks that, its sender is the
 * caller or the credential.
 */
static unsigned
compare_submit(struct report *report, const struct request *request)
{
	const struct entry *entry = request->entry;
	const char *trait = strstr(entry->traits, "submit=");
	const char *sender = is(entry->caller, "") ? entry->credential : entry->caller;
	bool is_submit = is(entry->method, "POST") && is(entry->key, "") && !is(entry->digest, "");
	bool is_duplicate = is_submit && (request->facts & FACT(KEYLESS));
	uint32_t digest = (uint32_t)hash_text(0, entry->digest) | 1, submitter = 0;
	uint64_t place = hash_text(hash_text(3, sender), request->path.normal);
	struct trace *first;
	bool repeats;

	if (trait == NULL ? is(entry->credential, "") : is(trait, "submit=none"))
		return is_duplicate && !is(entry->credential, "") && is_in_window(entry, request->earlier)
		               ? FACT(UNSTOPPABLE)
		               : 0;
	if (trait != NULL) {
		place = idem_bytes_mix(3, (struct idem_bytes){trait, strcspn(trait, ".")});
		submitter = (uint32_t)hash_text(0, trait);
	}
	first = recall(&digests, place, is_submit, (int64_t)entry->second - SUBMIT_WINDOW_S,
	               &report->forgot_requests);
	if (first == NULL)
		return 0;
	repeats = is_submit && first->submitted == digest && is_in_window(entry, first->last);
	if (repeats && first->submitter == submitter)
		return is_duplicate && !(request->facts & FACT(SUBMIT)) ? FACT(STOPPABLE) : 0;
	first->last = entry->second;
	first->submitted = is_submit && may_have_run(entry) ? digest : 0;
	first->submitter = submitter;
	return repeats && is_duplicate ? FACT(UNSTOPPABLE) : 0;
}

/*
 * A retry after an attempt in doubt does not count as a double execution, because such an attempt has often
 * not reached a handler.
 */
static unsigned
classify_retry(const struct request *request)
{
	const struct entry *entry = request->entry;

	if (!(request->facts & FACT(KEYED)) || (request->facts & FACT(RECOVERED)))
		return 0;
	if (is(entry->code, "outcome-unknown") && !request->earlier_succeeded)
		return FACT(BLOCKED);
	if (request->facts & FACT(PREVENTED))
		return FACT(AVERTED);
	if ((request->facts & FACT(RECOGNISED)) && is(entry->idempotency, "in_doubt") &&
	    !request->earlier_succeeded)
		return FACT(WOULD_ASK);
	if (!may_have_run(entry))
		return 0;
	if (strtol(entry->attempt, NULL, 10) > 1 && !request->earlier_succeeded)
		return FACT(RESUMED);
	return FACT(DOUBLED);
}

void
report_compare(struct report *report, struct request *request)
{
	const struct entry *entry = request->entry;
	const char *tenant = name_tenant(entry);

	if (request->facts & FACT(RESUBMIT))
		return;
	compare_credential(request);
	if (!is(tenant, "") && !is(entry->id, "") && !(request->facts & FACT(SUBMIT))) {
		const struct row *host = table_get(&report->hosts, tenant, "", "");

		compare_host(report, request, host);
		compare_caller(report, request, host);
	}
	if (!(request->facts & FACT(GUARDED)) || !(request->facts & (FACT(REFUSED) | FACT(OTHER_HOST)))) {
		if (!is(entry->key, ""))
			request->facts = compare_key(report, request, tenant);
		if (!is(entry->digest, "") && !(request->facts & FACT(RECOGNISED)) && !request->is_parted)
			request->facts = compare_digest(report, request);
	}
	request->facts |= classify_retry(request) | compare_submit(report, request);
}
