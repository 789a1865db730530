/* How much a client likes a media type: RFC 9110, section 12.5.1. */
#include "accept.h"

#include "fields.h"

/* How closely a range matches a media type. */
enum match { NO_MATCH, ANY_TYPE, ANY_SUBTYPE, EXACT };

static enum match
match_range(struct idem_bytes range, struct idem_bytes media_type)
{
	if (is_same_name(range, media_type))
		return EXACT;
	if (idem_bytes_is(range, "*/*"))
		return ANY_TYPE;
	if (is_same_name(idem_bytes_split(&range, '/'), idem_bytes_split(&media_type, '/')) &&
	    idem_bytes_is(range, "*"))
		return ANY_SUBTYPE;
	return NO_MATCH;
}

/* Returns 500 for "0.5", and 1000 for any value that does not begin with a zero. */
static unsigned
read_weight(struct idem_bytes value)
{
	const char *text = value.data;
	unsigned weight = 0, unit = 100;

	if (value.len == 0 || text[0] != '0')
		return 1000;
	for (size_t i = 2; i < value.len && text[i] >= '0' && text[i] <= '9' && unit > 0; i++) {
		weight += (unsigned)(text[i] - '0') * unit;
		unit /= 10;
	}
	return weight;
}

static unsigned
find_weight(struct idem_bytes parameters)
{
	while (parameters.len > 0) {
		struct idem_bytes value = idem_bytes_trim(idem_bytes_split(&parameters, ';'));

		if (idem_ascii_is(idem_bytes_split(&value, '='), "q"))
			return read_weight(value);
	}
	return 1000;
}

unsigned
idem_http_find_quality(struct idem_fields request, struct idem_bytes media_type)
{
	enum match best = NO_MATCH;
	unsigned quality = 0;

	for (size_t i = 0; i < request.count; i++) {
		if (!IS_NAMED(request.all[i].name, "Accept"))
			continue;
		for (struct idem_bytes list = request.all[i].value; list.len > 0;) {
			struct idem_bytes parameters = idem_bytes_split(&list, ',');
			const enum match match =
				match_range(idem_bytes_trim(idem_bytes_split(&parameters, ';')), media_type);

			if (match > best) {
				best = match;
				quality = find_weight(parameters);
			}
		}
	}
	return quality;
}

bool
idem_http_wants_page(struct idem_fields request)
{
	/* GIF excludes Java's HttpURLConnection, which by default accepts HTML and GIF equally. */
	static const char *const rivals[] = {"application/json", IDEM_PROBLEM_MEDIA_TYPE, "image/gif"};
	const unsigned quality = idem_http_find_quality(request, idem_bytes_of("text/html"));

	for (size_t i = 0; i < sizeof rivals / sizeof *rivals; i++)
		if (quality <= idem_http_find_quality(request, idem_bytes_of(rivals[i])))
			return false;
	return true;
}
