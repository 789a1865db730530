/* Decides which parts of a request its second click must repeat.  submit.h declares these functions. */
#include "../formats/pointer.h"
#include "credentials.h"
#include "digest.h"
#include "fields.h"
#include "noise.h"
#include "submit.h"
#include "tenant.h"

/* ---- the body ---- */

#define FIELD(name)                                                                                          \
	&(struct idem_pointer)                                                                               \
	{                                                                                                    \
		.count = 1, .tokens = &(struct idem_bytes)IDEM_BYTES_LITERAL(name)                           \
	}

/* The fields of Django, Flask-WTF, Rails, Laravel, Express, ASP.NET, Phoenix and gorilla/csrf. */
static struct idem_pointer *const csrf_fields[] = {
	FIELD("csrfmiddlewaretoken"),
	FIELD("csrf_token"),
	FIELD("authenticity_token"),
	FIELD("_token"),
	FIELD("_csrf"),
	FIELD("__RequestVerificationToken"),
	FIELD("_csrf_token"),
	FIELD("gorilla.csrf.Token"),
};

/* Between two requests of an unverified browser, the token may be all that shows another person. */
bool
idem_http_ignores_csrf(const struct idem_http_submit *submit)
{
	return idem_http_is_click(submit) &&
	       (idem_is_checkout(submit->rules->settings) || submit->named == IDEM_HTTP_NAMES_VERIFIED) &&
	       idem_is_form(find_field(submit->fields, "Content-Type"));
}

bool
idem_http_ignore_csrf(const struct idem_http_submit *submit, struct idem_bytes text, struct idem_body *body)
{
	const struct idem_form form = {.type = find_field(submit->fields, "Content-Type"), .body = text};

	return text.len == 0 || idem_body_ignore_fields(body, &form, csrf_fields,
	                                                sizeof csrf_fields / sizeof *csrf_fields) == IDEM_OK;
}

/* ---- the header fields ---- */

/* Browsers send Sec-Fetch-Mode only over HTTPS and to localhost. */
bool
idem_http_is_navigation(struct idem_fields fields)
{
	const struct idem_bytes mode = find_field(fields, "Sec-Fetch-Mode");

	if (mode.len > 0)
		return idem_bytes_is(mode, "navigate");
	return find_field(fields, "Upgrade-Insecure-Requests").len > 0;
}

bool
idem_http_describes_sender(struct idem_bytes name)
{
	for (const char *const *each = idem_http_credentials; *each != nullptr; each++)
		if (idem_ascii_is(name, *each))
			return true;
	return IS_NAMED(name, "Content-Type") || IS_NAMED(name, "Origin") || IS_NAMED(name, "Referer") ||
	       IS_NAMED(name, "User-Agent") || IS_NAMED(name, "Accept-Language") ||
	       idem_http_names_tenant(name);
}

bool
idem_http_compares_field(const struct idem_http_submit *submit, struct idem_field field)
{
	/* The cart names a checkout, and a client may draw a new key for each click. */
	if (idem_is_checkout(submit->rules->settings) && IS_NAMED(field.name, "Idempotency-Key"))
		return false;
	return !idem_is_noise_field(field.name) &&
	       !(submit->named == IDEM_HTTP_NAMES_VERIFIED && idem_http_is_proof(field.value, submit->proof));
}

/* Adds a field's digest to *sum, so that the order of the fields does not matter. */
static bool
sum_field(struct idem_field field, struct idem_fingerprint *sum)
{
	struct idem_fingerprint one;
	struct digest digest;

	/* Each click has a boundary of its own. */
	if (IS_NAMED(field.name, "Content-Type") && idem_ascii_contains(field.value, "multipart/"))
		field.value = idem_bytes_split(&field.value, ';');
	begin_digest(&digest);
	add_field(&digest, field);
	if (!end_digest(&digest, &one))
		return false;
	for (size_t i = 0; i < sizeof one.b; i++)
		sum->b[i] = (uint8_t)(sum->b[i] + one.b[i]);
	return true;
}

bool
idem_http_extend_fingerprint(const struct idem_http_submit *submit, struct idem_fingerprint *fingerprint)
{
	const bool is_navigation = idem_http_is_navigation(submit->fields);
	struct idem_fingerprint sum = {0};
	struct digest digest;

	for (size_t i = 0; i < submit->fields.count; i++) {
		struct idem_field field = submit->fields.all[i];

		/* A navigation's other fields come from the browser or a proxy, and may change. */
		if (!idem_http_compares_field(submit, field) ||
		    (is_navigation && !idem_http_describes_sender(field.name)))
			continue;
		if (!sum_field(field, &sum))
			return false;
	}
	begin_digest(&digest);
	add_text(&digest, (struct idem_bytes){fingerprint->b, sizeof fingerprint->b});
	add_text(&digest, (struct idem_bytes){sum.b, sizeof sum.b});
	if (!end_digest(&digest, fingerprint))
		return false;
	memcpy(fingerprint->b, IDEM_KEYLESS_MARK, sizeof IDEM_KEYLESS_MARK);
	return true;
}

bool
idem_http_digest_submit_fields(const struct idem_http_submit *submit, struct idem_fingerprint *ret_digest)
{
	struct idem_fingerprint sum = {0};

	if (!idem_http_extend_fingerprint(submit, &sum))
		return false;
	*ret_digest = sum;
	return true;
}
