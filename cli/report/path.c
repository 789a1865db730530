/* Turns a logged URI into a route. */
#include <ctype.h>

#include "base/hex.h"
#include "formats/path_ids.h"
#include "formats/percent.h"
#include "report/report.h"

/*
 * The limit of different names under one parent path.  Further ones probably name users or files, and are
 * replaced by "*".
 */
#define NAMES_MAX 200

/* Decodes the path, merges its slashes and resolves its dots, as nginx does.  The result is static. */
static const char *
resolve(const char *uri)
{
	static char path[65536] = "/";
	char *end = path + 1;
	const char *last = uri + strcspn(uri, "?#");

	for (char c = *uri++; c != '\0';) {
		c = '\0';
		if (uri < last && end < path + sizeof path - 1)
			c = idem_percent_next(&uri, last, 0);
		if ((c == '/' || c == '\0') && end[-1] == '.') {
			if (end[-2] == '/')
				end--;
			else if (end[-2] == '.' && end[-3] == '/')
				for (end -= end - path > 3 ? 3 : 2; end[-1] != '/';)
					end--;
		}
		if (c != '/' || end[-1] != '/')
			*end++ = c;
	}
	return path;
}

/*
 * Percent-encodes every byte that could be special to a shell, to --set or to nginx.  A truncated path ends
 * in "%".
 */
static size_t
encode(const char *text, char out[PATH_SIZE])
{
	size_t len = 0;

	for (; *text != '\0' && len < PATH_SIZE - 5; text++)
		if (isalnum((uint8_t)*text) || strchr("/-_.~:@+,", *text) != NULL) {
			out[len++] = *text;
		} else {
			out[len] = '%';
			idem_hex_write((const uint8_t *)text, 1, out + len + 1);
			len += 3;
		}
	memcpy(out + len, *text != '\0' ? "%" : "\0", 2);
	return len;
}

/*
 * Copies the path to path->folded.  Writes "{id}" for each id, and "*" for each new segment that is not added
 * to report->folders.  Returns the length of the path before the first replaced segment.  Each row of
 * report->folders counts the different segments directly below its path.
 */
static size_t
fold(struct report *report, struct path *path, bool may_add)
{
	struct row *folder = table_get(&report->folders, "", "", "");
	size_t literal_len = PATH_SIZE, len;
	char *out = path->folded;

	for (const char *name = path->normal; *name++ == '/'; name += len) {
		bool id, room = folder->children < NAMES_MAX && report->folders.count < TABLE_ROWS / 2;
		struct row *known;

		len = strcspn(name, "/");
		id = idem_path_segment_is_id(name, len);
		*out++ = '/';
		*stpncpy(out, id ? "{id}" : name, id ? 4 : len) = '\0';
		known = table_find(&report->folders, path->folded);
		if (known == NULL && !(may_add && room)) {
			report->folded_names |= may_add;
			memcpy(out, "*", 2);
			id = true;
		}
		if (id && literal_len == PATH_SIZE)
			literal_len = (size_t)(name - path->normal);
		folder->children += known == NULL && may_add;
		folder = known != NULL ? known : table_get(&report->folders, path->folded, "", "");
		out += strlen(out);
	}
	return literal_len;
}

void
report_read_path(struct report *report, const struct entry *entry, struct path *path)
{
	char location[PATH_SIZE];
	size_t location_len = encode(entry->route, location), plain_len, len;

	(void)encode(resolve(entry->uri), path->normal);
	path->route = is_route(entry->route) ? entry->route : NULL;
	if (location_len == 0 || strncmp(path->normal, location, location_len) != 0) {
		report->rerouted += location_len > 0 && path->route == NULL && !is(entry->mode, "");
		location_len = 1;
	}
	/*
	 * A 404 without a key adds no path segments to report->folders, so that a scanner's guesses cannot
	 * use up NAMES_MAX.
	 */
	len = fold(report, path, !is(entry->status, "404") || !is(entry->key, ""));
	len = len > location_len ? len : location_len;
	plain_len = strcspn(path->normal, "%");
	path->prefix_len = len < plain_len ? len : plain_len;
	path->location_len = location_len < plain_len ? location_len : plain_len;
}

const char *
name_route(const struct request *request)
{
	const struct path *path = &request->path;

	if (path->route != NULL)
		return copy_printable(path->route);
	if (!names_have("POST PUT PATCH DELETE", request->entry->method) ||
	    strpbrk(path->folded, "%*,") != NULL || strstr(path->folded, "/:") != NULL ||
	    strstr(path->folded, "/..") != NULL)
		return NULL;
	return pool_printf("%s %s", request->entry->method, path->folded);
}
