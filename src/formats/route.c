/* Matches a request's path with the pattern of a route. */
#include "route.h"

#include "percent.h"

/* What is left of a path, or of one of its segments. */
struct reader {
	const char *at, *end;
	bool is_encoded, is_exact;
};

bool
idem_route_next(const char **pattern, struct idem_route_segment *ret_segment)
{
	const char *start = *pattern + strspn(*pattern, "/"), *end = start + strcspn(start, "/");
	const char *open = start + strcspn(start, "{/"), *close = open + strcspn(open, "}/");
	struct idem_route_segment segment = {IDEM_ROUTE_PARAMETER, {start, 0}, {end, 0}};

	if (start == end)
		return false;
	if (start[0] == '*') {
		segment.kind = IDEM_ROUTE_REST;
	} else if (close != end) {
		segment.before.len = (size_t)(open - start);
		segment.after = (struct idem_bytes){close + 1, (size_t)(end - close - 1)};
	} else if (start[0] != ':') {
		segment.kind = IDEM_ROUTE_TEXT;
		segment.before.len = (size_t)(end - start);
	}
	*pattern = end;
	*ret_segment = segment;
	return true;
}

static char
take_byte(struct reader *reader)
{
	if (reader->is_encoded)
		return idem_percent_next(&reader->at, reader->end, 0);
	return *reader->at++;
}

static bool
take_text(struct reader *reader, struct idem_bytes text)
{
	const char *wanted = text.data;

	for (size_t i = 0; i < text.len; i++) {
		char byte;

		if (reader->at == reader->end)
			return false;
		byte = take_byte(reader);
		if (byte != wanted[i] &&
		    (reader->is_exact || idem_ascii_lower(byte) != idem_ascii_lower(wanted[i])))
			return false;
	}
	return true;
}

static bool
is_at_separator(const struct reader *path)
{
	return *path->at == '/' || (*path->at == '\\' && !path->is_encoded);
}

/* The segment is empty at the end of the path. */
static struct reader
take_segment(struct reader *path)
{
	struct reader segment = *path;

	while (path->at < path->end && is_at_separator(path))
		path->at++;
	segment.at = path->at;
	while (path->at < path->end && !is_at_separator(path))
		path->at++;
	segment.end = path->at;
	return segment;
}

/* Rails and Django REST framework take these for a format.  Others can name a handler, as in order.list. */
static bool
is_format(struct reader rest)
{
	static const char *const formats[] = {".json", ".xml",  ".html", ".js",  ".csv",
	                                      ".txt",  ".yaml", ".pdf",  ".api", ".turbo_stream"};

	for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
		struct reader after = rest;

		if (take_text(&after, (struct idem_bytes){formats[i], strlen(formats[i])}) &&
		    (after.at == after.end || *after.at == ';'))
			return true;
	}
	return false;
}

/* Servlets ignore ";jsessionid=1". */
static bool
is_ignored(struct reader rest, bool is_last)
{
	if (rest.at == rest.end)
		return true;
	return !rest.is_exact && (*rest.at == ';' || (is_last && *rest.at == '.' && is_format(rest)));
}

static bool
segment_matches(const struct idem_route_segment *wanted, struct reader segment, bool is_last)
{
	if (!take_text(&segment, wanted->before))
		return false;
	if (wanted->kind == IDEM_ROUTE_TEXT)
		return is_ignored(segment, is_last);
	while (segment.at < segment.end) {
		struct reader rest;

		(void)take_byte(&segment);
		rest = segment;
		if (take_text(&rest, wanted->after) && is_ignored(rest, is_last))
			return true;
	}
	return false;
}

static bool
matches(const char *pattern, struct reader rest)
{
	struct idem_route_segment wanted;

	while (idem_route_next(&pattern, &wanted)) {
		bool is_last = pattern[strspn(pattern, "/*")] == '\0';

		if (wanted.kind == IDEM_ROUTE_REST)
			return true;
		if (!segment_matches(&wanted, take_segment(&rest), is_last))
			return false;
	}
	while (rest.at < rest.end)
		if (!is_ignored(take_segment(&rest), false))
			return false;
	return true;
}

bool
idem_route_matches(const char *pattern, struct idem_bytes path, bool is_encoded)
{
	const char *start = path.data;

	return matches(pattern, (struct reader){start, start + path.len, is_encoded, false});
}

bool
idem_route_matches_exactly(const char *pattern, struct idem_bytes path, bool is_encoded)
{
	const char *start = path.data;

	return matches(pattern, (struct reader){start, start + path.len, is_encoded, true});
}
