/* Answers a binding's requests to the admin API, and tells it the store's counters. */
#include "operator.h"

#include <time.h>

#include <idem/encryption.h>

#include "../base/bytes.h"
#include "../base/container.h"

struct operator_task {
	struct idem_admin_task base;
	struct idem_operator *owner;
	struct operator_task *next;
	uint32_t number;
	char message[];
};

static void
send_json(struct idem_channel *channel, uint32_t number, unsigned status, const json_t *json)
{
	char *text = json_dumps(json, JSON_COMPACT);
	const struct idem_reply reply = {.type = text != NULL || status == 204 ? IDEM_REPLY_REPLACE
	                                                                       : IDEM_REPLY_FAIL,
	                                 .status = status,
	                                 .body = idem_bytes_of(text)};

	idem_channel_reply(channel, number, &reply);
	free(text);
}

/* ---- the admin API ---- */

static void
remove_task(struct operator_task **link)
{
	struct operator_task *task = *link;

	*link = task->next;
	idem_admin_task_deinit(&task->base);
	free(task);
}

static void
finish_task(struct idem_admin_task *base)
{
	struct operator_task *task = CONTAINER_OF(base, struct operator_task, base),
			     **link = &task->owner->tasks;

	send_json(&task->owner->channel, task->number, base->answer.status, base->answer.body);
	while (*link != task)
		link = &(*link)->next;
	remove_task(link);
}

/* The binding learns of each write from its answer. */
static void
skip_audit(struct idem_admin_task *task, bool confirmed)
{
	(void)task;
	(void)confirmed;
}

/* Returns a text in the task's own copy of its message, which the parser may change.  A NUL ends that copy.
 */
static char *
read_text(struct operator_task *task, struct idem_bytes *in)
{
	struct idem_bytes text = idem_wire_read_bytes(in);
	const char *start = text.len > 0 ? text.data : (const char *)in->data + in->len;

	return task->message + (start - task->message);
}

static void
start_task(struct idem_operator *self, uint32_t number, struct idem_bytes in)
{
	static const uint8_t secret[IDEM_ADMIN_SECRET_LEN] = {0}; /* cursors never leave the process */
	const struct idem_driver *driver = self->channel.driver;
	struct operator_task *task = calloc(1, sizeof *task + in.len + 1);
	struct idem_admin_message message;

	if (task == NULL) {
		send_json(&self->channel, number, 0, NULL);
		return;
	}
	task->base = (struct idem_admin_task){.loop = driver->env->loop,
	                                      .store = driver->env->store,
	                                      .store_name = driver->uri->kind->name,
	                                      .timeout_ms = driver->env->store_timeout_ms,
	                                      .has_keyring = driver->uri->key_file != NULL,
	                                      .secret = secret,
	                                      .audit = skip_audit,
	                                      .done = finish_task};
	task->owner = self;
	task->number = number;
	task->next = self->tasks;
	self->tasks = task;

	in.data = memcpy(task->message, in.data, in.len);
	message.who = message.why = task->message + in.len;
	message.method = read_text(task, &in);
	message.path = read_text(task, &in);
	message.query = read_text(task, &in);
	message.if_match = read_text(task, &in);
	message.body = in;
	if (idem_admin_request_parse(&task->base.request, &message, &task->base.answer))
		idem_admin_task_start(&task->base);
	else
		finish_task(&task->base);
}

/* ---- counters ---- */

static void
count_operation(struct idem_guard_meter *meter, const struct idem_op *op, uint64_t took_us)
{
	struct idem_operator *self = CONTAINER_OF(meter, struct idem_operator, meter);

	self->operations++;
	self->operations_us += took_us;
	self->failed_operations += op->status != IDEM_OK;
	self->leases_lost += op->status == IDEM_OK && op->verdict == IDEM_LOST;
	if (op->status == IDEM_E_FULL || (op->status == IDEM_OK && op->verdict == IDEM_EXECUTE))
		self->is_full = op->status == IDEM_E_FULL;
}

static uint64_t
read_clock(struct idem_guard_meter *meter)
{
	struct timespec now;

	(void)meter;
	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* The driver counts its waiters itself. */
static void
skip_wait(struct idem_guard_meter *meter)
{
	(void)meter;
}

static void
send_stats(struct idem_operator *self, uint32_t number)
{
	const struct idem_driver *driver = self->channel.driver;
	struct store_usage usage = {0};
	bool has_usage = driver->uri->kind->usage(driver->uri, idem_store_unwrap(driver->env->store),
	                                          &usage) == IDEM_OK;
	json_t *stats = json_pack(
		"{s:I, s:I, s:{s:b, s:I, s:I, s:f, s:o*, s:o*}}", "waiters", (json_int_t)driver->waiting,
		"leasesLost", self->leases_lost, "store", "full", self->is_full, "operations",
		self->operations, "failedOperations", self->failed_operations, "operationSeconds",
		(double)self->operations_us / 1e6, "usedBytes",
		has_usage ? json_integer((json_int_t)usage.used_bytes) : NULL, "limitBytes",
		has_usage && usage.limit_bytes > 0 ? json_integer((json_int_t)usage.limit_bytes) : NULL);

	send_json(&self->channel, number, 200, stats);
	json_decref(stats);
}

/* ---- the channel ---- */

static void
operate(struct idem_channel *channel, uint32_t type, uint32_t number, struct idem_bytes rest)
{
	struct idem_operator *self = CONTAINER_OF(channel, struct idem_operator, channel);

	if (type == IDEM_MESSAGE_ADMIN)
		start_task(self, number, rest);
	else
		send_stats(self, number);
}

void
idem_operator_start(struct idem_operator *self)
{
	self->meter = (struct idem_guard_meter){read_clock, count_operation, skip_wait, skip_wait};
	self->channel.driver->env->meter = &self->meter;
	self->channel.operate = operate;
}

void
idem_operator_stop(struct idem_operator *self)
{
	while (self->tasks != NULL)
		remove_task(&self->tasks);
	idem_channel_stop(&self->channel);
}
