/* Finds secrets and personal data in a label, which operators can read. */
#include "../base/ascii.h"
#include "../base/bytes.h"
#include "../formats/path_secrets.h"
#include "detect.h"

/* Only the path counts, because a key can be the id of a mail. */
static bool
has_mail_address(struct idem_bytes label)
{
	(void)idem_bytes_split(&label, '/');
	while (label.len > 0) {
		struct idem_bytes segment = idem_bytes_split(&label, '/');

		(void)idem_bytes_take(&segment, 1); /* "@ann.lee" is a handle */
		if (idem_ascii_contains(segment, ".") &&
		    (idem_ascii_contains(segment, "@") || idem_ascii_contains(segment, "%40")))
			return true;
	}
	return false;
}

void
idem_detect_label(const struct idem_facts *facts)
{
	struct idem_bytes secret = {0};

	if (has_mail_address(facts->label) ||
	    idem_path_next_secret(facts->label, IDEM_PATH_REQUESTED, &secret))
		facts->warn(facts->request, IDEM_WARN_LABEL_SENSITIVE, (struct idem_bytes){0});
}
