/* Finds secrets and personal data in a label, which the status listener shows. */
#include "../base/bytes.h"
#include "../http/fields.h"
#include "detect.h"

/* A JWT begins with "eyJ".  Only the path counts, because a key can be the id of a mail. */
void
idem_detect_label(const struct idem_facts *facts)
{
	struct idem_bytes rest = facts->label;

	(void)idem_bytes_split(&rest, '/');
	while (rest.len > 0) {
		struct idem_bytes segment = idem_bytes_split(&rest, '/'),
				  start = idem_bytes_take(&segment, 1);

		if (idem_ascii_contains(segment, ".") &&
		    (idem_ascii_contains(segment, "@") || idem_ascii_contains(segment, "%40") ||
		     (idem_bytes_is(start, "e") && idem_bytes_is(idem_bytes_take(&segment, 2), "yJ"))))
			facts->warn(facts->request, IDEM_WARN_LABEL_SENSITIVE, (struct idem_bytes){0});
	}
}
