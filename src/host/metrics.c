/* Watches a package's store.  The samples have the names and meanings of nginx/status/metrics.def. */
#include "metrics.h"

#include <time.h>

#include <idem/condition.h>
#include <idem/encryption.h>

#include "../base/container.h"

/* A subset of the gateway's histogram buckets. */
static const struct {
	uint64_t limit_us;
	const char *label;
} buckets[IDEM_METRICS_BUCKETS] = {
	{5000, "0.005"}, {50000, "0.05"}, {250000, "0.25"}, {1000000, "1.0"}, {UINT64_MAX, "+Inf"}};

static const struct {
	enum idem_condition condition;
	const char *label;
} losses[IDEM_METRICS_LOSSES] = {{IDEM_CONDITION_KEYS_EVICTED, "evicted"},
                                 {IDEM_CONDITION_DATA_LOST, "data_lost"},
                                 {IDEM_CONDITION_SERVER_CHANGED, "server_changed"}};

/* ---- watching ---- */

static void
count_operation(struct idem_guard_meter *meter, const struct idem_op *op, uint64_t took_us)
{
	struct idem_metrics *metrics = CONTAINER_OF(meter, struct idem_metrics, meter);
	size_t bucket = 0;

	while (took_us > buckets[bucket].limit_us)
		bucket++;
	metrics->buckets[bucket]++;
	metrics->operations++;
	metrics->operations_us += took_us;
	metrics->failed_operations += op->status != IDEM_OK;
	metrics->leases_lost += op->status == IDEM_OK && op->verdict == IDEM_LOST;
	if (op->status == IDEM_E_FULL || (op->status == IDEM_OK && op->verdict == IDEM_EXECUTE))
		metrics->is_full = op->status == IDEM_E_FULL;
	metrics->census->was_used = true;
	metrics->census->status = op->status;
}

static uint64_t
read_clock(struct idem_guard_meter *meter)
{
	struct timespec now;

	(void)meter;
	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* Does nothing, because driver->waiting already counts the waiting requests. */
static void
skip_wait(struct idem_guard_meter *meter)
{
	(void)meter;
}

void
idem_metrics_start(struct idem_metrics *metrics, const struct idem_driver *driver, struct idem_census *census)
{
	metrics->driver = driver;
	metrics->census = census;
	metrics->eviction = IDEM_EVICTION_UNKNOWN;
	metrics->meter = (struct idem_guard_meter){read_clock, count_operation, skip_wait, skip_wait};
	driver->env->meter = &metrics->meter;
}

static void
note_condition(void *data, enum idem_condition condition, uint64_t value)
{
	struct idem_metrics *metrics = data;

	if (condition == IDEM_CONDITION_EVICTION)
		metrics->eviction = value;
	for (size_t i = 0; i < IDEM_METRICS_LOSSES; i++)
		if (condition == losses[i].condition)
			metrics->lost_at_s[i] = (uint64_t)time(NULL);
}

void
idem_metrics_observe_store(struct idem_metrics *metrics)
{
	/* This fails only for a local store, which has nothing to observe. */
	(void)(idem_store_observe(metrics->driver->env->store, note_condition, metrics) == IDEM_OK);
}

/* ---- STATS ---- */

static bool
read_usage(const struct idem_driver *driver, struct store_usage *ret_usage)
{
	struct idem_store *store = idem_store_unwrap(driver->env->store);

	return driver->uri->kind->usage(driver->uri, store, ret_usage) == IDEM_OK;
}

json_t *
idem_metrics_make_stats(const struct idem_metrics *metrics)
{
	const struct idem_census_result *result = &metrics->census->result;
	struct store_usage usage = {0};
	bool has_usage = read_usage(metrics->driver, &usage);
	json_t *doubts = NULL;

	if (result->quality != IDEM_CENSUS_NONE)
		doubts = json_pack("{s:I, s:b}", "count", (json_int_t)idem_census_sum(result), "exact",
		                   result->quality == IDEM_CENSUS_EXACT);
	return json_pack(
		"{s:I, s:I, s:o*, s:{s:b, s:I, s:I, s:f, s:o*, s:o*}}", "waiters",
		(json_int_t)metrics->driver->waiting, "leasesLost", (json_int_t)metrics->leases_lost,
		"doubts", doubts, "store", "full", metrics->is_full, "operations",
		(json_int_t)metrics->operations, "failedOperations", (json_int_t)metrics->failed_operations,
		"operationSeconds", (double)metrics->operations_us / 1e6, "usedBytes",
		has_usage ? json_integer((json_int_t)usage.used_bytes) : NULL, "limitBytes",
		has_usage && usage.limit_bytes > 0 ? json_integer((json_int_t)usage.limit_bytes) : NULL);
}

/* ---- METRICS ---- */

struct samples {
	json_t *all;
	const char *store, *process; /* labels for the next samples; "process" may be NULL */
	bool failed;
};

/* Adds a sample.  Unless "text" is NULL, the sample gets one more label, with "text" as its value. */
static void
add_labelled(struct samples *samples, const char *name, const char *label, const char *text, uint64_t value)
{
	json_t *sample =
		json_pack("{s:s, s:{s:s, s:s*, s:s*}, s:I}", "name", name, "labels", "store", samples->store,
	                  "process", samples->process, label, text, "value", (json_int_t)value);

	samples->failed |= json_array_append_new(samples->all, sample) != 0;
}

static void
add(struct samples *samples, const char *name, uint64_t value)
{
	add_labelled(samples, name, "", NULL, value);
}

static void
add_doubts(struct samples *samples, const struct idem_census_result *result)
{
	uint64_t now_s = (uint64_t)time(NULL);

	add(samples, "idempotency_doubts_exact", result->quality == IDEM_CENSUS_EXACT);
	if (result->quality == IDEM_CENSUS_NONE)
		return;
	add_labelled(samples, "idempotency_keys", "state", "in_doubt", idem_census_sum(result));
	for (size_t i = 0; i < IDEM_CENSUS_CAUSES; i++)
		if (result->doubts[i] > 0)
			add_labelled(samples, "idempotency_doubts", "cause", idem_census_causes[i],
			             result->doubts[i]);
	if (result->first_expiry_s != UINT32_MAX)
		add(samples, "idempotency_doubt_expiry_seconds",
		    result->first_expiry_s > now_s ? result->first_expiry_s - now_s : 0);
}

static void
add_capacity(struct samples *samples, const struct idem_driver *driver)
{
	struct idem_capacity capacity = {
		.host = IDEM_HOST_NODE, .kind = driver->uri->kind, .size = driver->uri->size};

	if (!read_usage(driver, &capacity.usage))
		return;
	add_labelled(samples, "idempotency_store_bytes", "kind", "used", capacity.usage.used_bytes);
	if (capacity.usage.limit_bytes == 0)
		return;
	add_labelled(samples, "idempotency_store_bytes", "kind", "limit", capacity.usage.limit_bytes);
	idem_capacity_predict(&driver->growth, &capacity);
	add(samples, "idempotency_store_needed_bytes", capacity.needed_bytes);
}

static void
add_health(struct samples *samples, const struct idem_metrics *metrics)
{
	const struct store_uri *uri = metrics->driver->uri;
	int status = metrics->census->status;

	/* A store that is full or has a damaged cell still counts as up, because it has answered. */
	add(samples, "idempotency_store_up",
	    status == IDEM_OK || status == IDEM_E_FULL || status == IDEM_E_CORRUPT);
	add(samples, "idempotency_store_full", metrics->is_full);
	for (size_t i = 0; uri->kind->on_server && i < IDEM_METRICS_LOSSES; i++)
		add_labelled(samples, "idempotency_store_loss_timestamp_seconds", "cause", losses[i].label,
		             metrics->lost_at_s[i]);
	if (!uri->kind->may_evict)
		return;
	add(samples, "idempotency_store_eviction_risk", metrics->eviction);
	add(samples, "idempotency_store_eviction_guard", idem_uri_has_option(uri, "evicting", "refuse"));
}

/*
 * Counters get the label "process", because scrapes of one port can reach different workers.  Without that
 * label, a counter would seem to jump.
 */
static void
add_counters(struct samples *samples, const struct idem_metrics *metrics)
{
	uint64_t sum = 0;

	samples->process = metrics->driver->name;
	add(samples, "idempotency_leases_lost_total", metrics->leases_lost);
	for (size_t i = 0; i < IDEM_METRICS_BUCKETS; i++) {
		sum += metrics->buckets[i];
		add_labelled(samples, "idempotency_store_operation_seconds_bucket", "le", buckets[i].label,
		             sum);
	}
}

json_t *
idem_metrics_make_samples(const struct idem_metrics *metrics)
{
	struct samples samples = {.all = json_array(), .store = metrics->driver->uri->kind->name};

	if (samples.all == NULL)
		return NULL;
	if (metrics->census->is_on)
		add_doubts(&samples, &metrics->census->result);
	add_health(&samples, metrics);
	add_capacity(&samples, metrics->driver);
	add_counters(&samples, metrics);
	if (!samples.failed)
		return samples.all;
	json_decref(samples.all);
	return NULL;
}
