/* Resolves a redirect's Location against a request's path and query, and hashes the result. */
#include "target.h"

#include "../base/bytes.h"
#include "percent.h"

/* Deeper segments count as part of the last one. */
#define DEPTH_MAX 32

#define SEED 0xcbf29ce484222325

struct parts {
	bool is_absolute;
	struct idem_bytes authority, path, query;
};

/* The hash of a path after each of its segments, so that ".." can go back. */
struct walk {
	uint64_t hashes[DEPTH_MAX + 1];
	size_t depth;
};

/* FNV-1a of the separator and the decoded text. */
static uint64_t
mix(uint64_t hash, char separator, struct idem_bytes text, unsigned flags)
{
	const uint64_t prime = 0x100000001b3;
	const char *at = text.len > 0 ? text.data : "", *end = at + text.len;

	hash = (hash ^ (uint8_t)separator) * prime;
	while (at < end)
		hash = (hash ^ (uint8_t)idem_percent_next(&at, end, flags)) * prime;
	return hash;
}

/* In a request's target, "//" begins a path, and not a host. */
static struct parts
split(struct idem_bytes text, bool is_target)
{
	struct parts parts = {.query = idem_bytes_split(&text, '#')};
	struct idem_bytes rest, first;

	rest = parts.path = idem_bytes_split(&parts.query, '?');
	first = idem_bytes_split(&rest, '/');
	parts.is_absolute = parts.path.len > 0 && first.len == 0;
	if ((first.len > 0 ? ((const char *)first.data)[first.len - 1] == ':' : !is_target) &&
	    idem_bytes_is(idem_bytes_take(&rest, 1), "/")) {
		parts.authority = idem_bytes_split(&rest, '/');
		parts.path = rest;
		parts.is_absolute = true;
	}
	return parts;
}

static void
follow(struct walk *walk, struct idem_bytes path)
{
	while (path.len > 0) {
		struct idem_bytes segment = idem_bytes_split(&path, '/');
		uint64_t parent = walk->hashes[walk->depth];

		if (idem_bytes_is(segment, "..")) {
			walk->depth -= walk->depth > 0;
		} else if (segment.len > 0 && !idem_bytes_is(segment, ".")) {
			walk->depth += walk->depth < DEPTH_MAX;
			walk->hashes[walk->depth] = mix(parent, '/', segment, 0);
		}
	}
}

uint64_t
idem_target_hash(struct idem_bytes base, struct idem_bytes reference)
{
	struct parts from = split(base, true), to = split(reference, false);
	struct walk walk = {.hashes = {SEED}};

	if (!to.is_absolute) {
		while (to.path.len > 0 && from.path.len > 0 &&
		       ((const char *)from.path.data)[from.path.len - 1] != '/')
			from.path.len--;
		follow(&walk, from.path);
		if (to.path.len == 0 && to.query.len == 0)
			to.query = from.query;
	}
	follow(&walk, to.path);
	return mix(walk.hashes[walk.depth], '?', to.query, IDEM_PERCENT_PLUS_IS_SPACE);
}

uint64_t
idem_target_hash_end(struct idem_bytes reference)
{
	struct parts parts = split(reference, false);
	struct idem_bytes last = parts.path;

	for (; parts.path.len > 0; (void)idem_bytes_split(&parts.path, '/'))
		last = parts.path;
	return mix(mix(SEED, '/', last, 0), '?', parts.query, IDEM_PERCENT_PLUS_IS_SPACE);
}

struct idem_bytes
idem_target_find_host(struct idem_bytes reference)
{
	struct idem_bytes authority = split(reference, false).authority;

	return idem_bytes_split(&authority, ':');
}

struct idem_bytes
idem_target_find_path(struct idem_bytes reference)
{
	struct idem_bytes path = split(reference, false).path;

	while (path.len > 0 && *(const char *)path.data == '/')
		(void)idem_bytes_take(&path, 1);
	while (path.len > 0 && ((const char *)path.data)[path.len - 1] == '/')
		path.len--;
	return path;
}
