/* What the options of idem serve set, and where, however the user has spelled them. */
#include "report/assignments.h"

#include "base/bytes.h"
#include "io/pool.h"
#include "report/entry.h"
#include "serve/serve.h"

static void
add(const struct assignment **list, const char *place, const char *name, const char *value)
{
	struct assignment *assignment = pool_alloc(sizeof *assignment);

	*assignment = (struct assignment){*list, place, name, value};
	*list = assignment;
}

static void
add_set(const struct assignment **list, const char *text)
{
	struct directive set = serve_parse_directive(text);
	const char *name = set.own ? set.name + strlen("idempotency_") : set.name;

	add(list, pool_copy(set.path, set.path_len), pool_printf("%s", name), set.value);
}

const struct assignment *
assignments_read(const char *option, const char *value)
{
	const struct assignment *list = NULL;

	if (is(option, "set")) {
		add_set(&list, value);
	} else if (is(option, "contract")) {
		const char *name = serve_find_contract_name(value);

		add_set(&list, pool_printf("%.*scontract=%s", (int)(name - value), value, name));
	} else {
		add(&list, "", is(option, "store-file") ? "store" : option, value);
	}
	return list;
}

bool
assignment_applies(const struct assignment *assignment, const char *place)
{
	return strncmp(place, assignment->place, strlen(assignment->place)) == 0;
}

bool
names_have(const char *names, const char *name)
{
	for (struct idem_bytes rest = idem_bytes_of(names); rest.len > 0;)
		if (idem_bytes_is(idem_bytes_split(&rest, ' '), name))
			return true;
	return false;
}

const char *
show_place(const char *place)
{
	return pool_printf("%s*", place);
}
