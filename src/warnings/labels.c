/* Finds secrets and personal data in a label, which operators can read. */
#include "../base/ascii.h"
#include "../base/bytes.h"
#include "../formats/path_secrets.h"
#include "detect.h"

static bool
is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static bool
is_letter(char c)
{
	return idem_ascii_lower(c) >= 'a' && idem_ascii_lower(c) <= 'z';
}

/*
 * Recognizes a version such as "1.3.0-rc.one" or "v2.1.tgz", or the "2x.png" of an image, but not "163.com".
 */
static bool
is_version(const char *text, size_t len)
{
	size_t start = len > 0 && text[0] == 'v', end = start;

	while (end < len && is_digit(text[end]))
		end++;
	if (end == start || len - end < 2)
		return false;
	return (text[end] == '.' && is_digit(text[end + 1])) || (text[end] == 'x' && text[end + 1] == '.');
}

/*
 * Looks for a dot and two letters before the first character that cannot be in a domain.  "%" is allowed,
 * because it may encode the domain's letters.
 */
static bool
begins_with_domain(const char *text, size_t len)
{
	if (is_version(text, len))
		return false;
	for (size_t i = 0; i + 2 < len && strchr(" /:?&,;", text[i]) == NULL; i++)
		if (text[i] == '.' && is_letter(text[i + 1]) && is_letter(text[i + 2]))
			return true;
	return false;
}

/*
 * Only the label's path is searched.  The label's key can be an email's Message-ID, which looks like an
 * address.
 */
static bool
has_mail_address(struct idem_bytes label)
{
	static const char *const signs[] = {"@", "%40"};
	const char *text;

	(void)idem_bytes_split(&label, '/');
	text = label.data;
	for (size_t i = 1; i < label.len; i++)
		for (size_t n = 0; n < sizeof signs / sizeof *signs; n++) {
			size_t end = i + strlen(signs[n]);

			/* Ignore an "@" right after a "/", because "/@ann.lee" is a user name. */
			if (end < label.len && memcmp(text + i, signs[n], end - i) == 0 &&
			    text[i - 1] != '/' && begins_with_domain(text + end, label.len - end))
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
