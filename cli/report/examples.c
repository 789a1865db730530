/* Keeps a few requests as examples. */
#include <idem/response.h>

#include "base/utf8.h"
#include "report/report.h"

/* A label can be longer than what copy_printable() keeps. */
static const char *
copy_label(const char *label)
{
	size_t size = strnlen(label, IDEM_LABEL_MAX) + 1;
	char *copy = pool_alloc(size);

	(void)idem_utf8_show((struct idem_bytes){label, strlen(label)}, copy, size);
	return copy;
}

/* Leaves out the request's query, because a query may contain secrets. */
void
examples_add(struct examples *examples, const struct request *request, size_t limit)
{
	const struct entry *entry = request->entry;
	const char *trace = strchr(entry->traceparent, '-');
	struct example *example;

	if (examples->count >= limit)
		return;
	examples->all[examples->count++] = example = pool_alloc(sizeof *example);
	*example = (struct example){
		.second = entry->second,
		.earlier = request->earlier,
		.request = entry->lacks_path ? "(unreadable)"
	                                     : copy_printable(pool_printf("%.20s %s", entry->method,
	                                                                  request->path.normal)),
		.status = copy_printable(entry->status),
		.code = copy_printable(entry->code),
		.address = copy_printable(entry->client),
		.agent = copy_printable(entry->agent),
		.trace = trace != NULL ? copy_printable(pool_printf("%.32s", trace + 1)) : "",
		.label = copy_label(entry->label),
	};
}

void
examples_join(struct examples *examples, const struct examples *more, size_t limit)
{
	for (size_t i = 0; i < more->count && examples->count < limit; i++)
		examples->all[examples->count++] = more->all[i];
}
