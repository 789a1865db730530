/*
 * What makes a job differ from a request.  Its result is recorded as an HTTP response, so that the idem
 * command can show and resolve it.  Stored records depend on the texts in this file.
 */
#include "../engine/doubt.h"
#include "exchange.h"

#define BYTES_TYPE "application/octet-stream"

void
idem_job_complete_head(struct idem_head *head)
{
	head->operation = idem_bytes_of("once");
	if (head->label.data == NULL) /* warnings name a job by its label */
		head->label = head->key;
}

bool
idem_job_has_transaction(const struct idem_route *route)
{
	return route->settings.host == IDEM_HOST_JOB && route->settings.sends_claim;
}

/*
 * Tells whether a job with a transaction may run again although its key is in doubt.  It may not if the
 * doubt's cause is "threw".  A job with a transaction never stores that cause, so the doubt dates from before
 * the job used a transaction.
 */
bool
idem_job_may_take_over(const struct idem_exchange *exchange)
{
	struct idem_doubt note;

	if (!idem_job_has_transaction(exchange->route))
		return false;
	(void)idem_doubt_read(idem_guard_found(exchange->guard), 0, &note);
	return strcmp(note.cause, IDEM_CAUSE_THREW) != 0;
}

struct idem_recording
idem_job_record(enum idem_job_result kind, struct idem_bytes result)
{
	static const struct idem_field as_json = {IDEM_BYTES_LITERAL("Content-Type"),
	                                          IDEM_BYTES_LITERAL("application/json")};
	static const struct idem_field as_bytes = {IDEM_BYTES_LITERAL("Content-Type"),
	                                           IDEM_BYTES_LITERAL(BYTES_TYPE)};

	if (kind == IDEM_JOB_THREW)
		return (struct idem_recording){.error = result};
	if (kind == IDEM_JOB_NOT_EXECUTED)
		return (struct idem_recording){
			.status = 503, .is_whole = true, .outcome = IDEM_JUDGED_NOT_EXECUTED};
	return (struct idem_recording){.status = 200,
	                               .is_whole = true,
	                               .fields = {kind == IDEM_JOB_BYTES ? &as_bytes : &as_json, 1},
	                               .body = result};
}

/*
 * For a job with a transaction, a thrown error means a rollback, and a result means that the record is
 * committed.
 */
struct idem_recording
idem_job_judge(struct idem_exchange *exchange, const struct idem_job_ending *ending)
{
	const struct idem_route *route = exchange->route;
	bool has_transaction = idem_job_has_transaction(route), releases = false;

	if (ending->has_thrown) {
		/*
		 * A rollback releases the key, unless the job is "repeatable": such work can have effects
		 * that no rollback undoes.
		 */
		releases = ending->is_denied || ending->is_harmless ||
		           (has_transaction && !route->settings.is_repeatable);
	} else if (ending->is_denied) {
		idem_exchange_warn(exchange, IDEM_WARN_RESULT_AFTER_RELEASE, NULL);
	}
	if (releases)
		return idem_job_record(IDEM_JOB_NOT_EXECUTED, (struct idem_bytes){0});
	if (ending->has_thrown && (has_transaction || ending->value.data == NULL))
		return idem_job_record(IDEM_JOB_THREW, ending->error);
	if (ending->value.len > route->settings.max_response)
		idem_exchange_warn(exchange, IDEM_WARN_RESULT_NOT_KEPT, NULL);
	return idem_job_record(ending->kind, ending->value);
}

enum idem_job_result
idem_job_read_record(const struct idem_reply *reply)
{
	if (reply->status >= 300)
		return IDEM_JOB_FAILED;
	return IS_NAMED(find_field(reply->fields, "Content-Type"), BYTES_TYPE) ? IDEM_JOB_BYTES
	                                                                       : IDEM_JOB_JSON;
}
