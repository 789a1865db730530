/* What a token says about its caller. */
#include "../formats/jwt_hints.h"
#include "../formats/pointer.h"
#include "jwt.h"

struct search {
	struct idem_json_value *value;
	size_t count;
};

static void
count_value(struct idem_json_value *value, void *data)
{
	struct search *search = data;

	search->value = value;
	search->count++;
}

enum idem_jwt_claim
idem_jwt_claim(const struct idem_jwt *jwt, const struct idem_pointer *pointer, struct idem_bytes *ret_text)
{
	struct search search = {NULL, 0};
	struct idem_bytes text;

	idem_pointer_visit(pointer, &jwt->claims, count_value, &search);
	if (search.count == 0 || (search.count == 1 && search.value->type == IDEM_JSON_NULL))
		return IDEM_JWT_CLAIM_ABSENT;
	text = idem_jose_text(&jwt->claims, search.value);
	/* A member's name precedes its value. */
	if (text.data == NULL && pointer->count == 1)
		text = idem_jwt_read_tenant(&jwt->claims, search.value - 1);
	if (search.count > 1 || text.data == NULL || idem_jose_is_unsafe(text))
		return IDEM_JWT_CLAIM_UNUSABLE;
	if (text.len == 0)
		return IDEM_JWT_CLAIM_ABSENT;
	*ret_text = text;
	return IDEM_JWT_CLAIM_FOUND;
}

/*
 * Escapes "#" in the issuer, so that two callers never get the same name.  Stored keys depend on the form
 * "ISSUER#SUBJECT": never change it.
 */
size_t
idem_jwt_caller(const struct idem_jwt *jwt, char *out)
{
	char *p;

	if (jwt->subject.len == 0 || idem_jose_is_unsafe(jwt->subject) || idem_jose_is_unsafe(jwt->issuer))
		return 0;
	p = idem_jose_put_escaped(out, jwt->issuer, "#%", "%23", "%25");
	*p++ = '#';
	return (size_t)(idem_jose_put(p, jwt->subject) - out);
}
