/* Remembers where each setting was given, so that a later error can name that place. */
#include <stdlib.h>
#include <string.h>

#include "base/grow.h"
#include "io/message.h"
#include "io/text.h"
#include "serve/serve.h"

bool
serve_add_origin(struct serve *serve, const char *name, const char *value, const char *place)
{
	struct origins *origins = &serve->origins;
	struct origin *all = idem_grow(origins->all, &origins->capacity, origins->count + 1, sizeof *all),
		      *origin;

	if (all == NULL)
		return out_of_memory();
	origins->all = all;
	origin = &all[origins->count++];
	*origin = (struct origin){.name = name};
	return set_text(&origin->value, "%s", value) && set_text(&origin->place, "%s", place);
}

const char *
serve_find_origin(const struct serve *serve, const char *name, const char *value)
{
	for (size_t i = 0; i < serve->origins.count; i++) {
		const struct origin *origin = &serve->origins.all[i];

		if (strcmp(origin->name, name) == 0 && (value == NULL || strcmp(origin->value, value) == 0))
			return origin->place;
	}
	return NULL;
}

bool
serve_blame(const struct serve *serve, const char *name, const char *value)
{
	const char *place = serve_find_origin(serve, name, value);

	if (place != NULL && strcmp(place, COMMAND_LINE) != 0)
		say("the error is in %s", place);
	return false;
}

void
serve_free_origins(struct origins *origins)
{
	for (size_t i = 0; i < origins->count; i++) {
		free(origins->all[i].value);
		free(origins->all[i].place);
	}
	free(origins->all);
}
