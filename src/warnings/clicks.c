/* What the log says about clicks (engine/guard_submit.h). */
#include <stdio.h>

#include "../base/bytes.h"
#include "../http/fields.h"
#include "detect.h"

/* Two executions are compared if they end within the same period of this length. */
static constexpr int64_t PERIOD_S = 2;

static uint64_t
hash_field(struct idem_field field)
{
	return idem_hash_scramble(idem_bytes_mix(idem_bytes_mix(1, field.name), field.value));
}

/* Each click of an upload has its own boundary in Content-Type. */
static bool
is_compared(const struct idem_http_submit *submit, struct idem_field field)
{
	return idem_http_compares_field(submit, field) && !IS_NAMED(field.name, "Content-Type");
}

/* Each header's value is noted under a hash of everything else, so only a lone difference is noticed. */
void
idem_detect_clicks(const struct idem_facts *facts, const struct idem_http_submit *submit, int64_t now)
{
	uint64_t sum;

	if (submit == nullptr || submit->has_key || facts->status >= 400 ||
	    idem_http_is_navigation(submit->fields))
		return;
	sum = idem_bytes_mix((uint64_t)(now / PERIOD_S),
	                     (struct idem_bytes){submit->content.b, IDEM_FINGERPRINT_LEN});
	sum = idem_bytes_mix(sum, (struct idem_bytes){submit->for_guard.keyless_id.b, IDEM_ID_LEN});
	for (size_t i = 0; i < submit->fields.count; i++)
		if (is_compared(submit, submit->fields.all[i]))
			sum += hash_field(submit->fields.all[i]);
	for (size_t i = 0; i < submit->fields.count; i++) {
		const struct idem_field field = submit->fields.all[i];
		const uint64_t rest = idem_hash_scramble(idem_bytes_mix(sum - hash_field(field), field.name));

		if (is_compared(submit, field) && !idem_http_describes_sender(field.name) &&
		    idem_recent_replace(facts->detector->recent, rest, field.value))
			facts->warn(facts->request, IDEM_WARN_HEADER_VARIES, field.name);
	}
}

struct idem_bytes
idem_find_checkout_label(const struct idem_cell *cell)
{
	struct idem_bytes label;

	return idem_cell_is_checkout(cell) && idem_label_decode(cell->payload, &label) == IDEM_OK
	               ? label
	               : (struct idem_bytes){};
}

void
idem_name_checkout(struct idem_bytes label, char ret_words[IDEM_CHECKOUT_NAME_SIZE])
{
	char shown[IDEM_SUBJECT_SIZE];

	ret_words[0] = '\0';
	if (label.len == 0)
		return;
	idem_warning_copy_subject(label, shown);
	(void)snprintf(ret_words, IDEM_CHECKOUT_NAME_SIZE, " of the checkout \"%s\"", shown);
}
