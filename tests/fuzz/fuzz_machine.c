/*
 * What the machine says about itself: /proc, control groups and "nginx -V".  Input: files, each after a line
 * "= PATH"; no real one is opened.  Limits leave at least one processor, and never add memory.
 */
#define _GNU_SOURCE /* as the sources have it */
#include <limits.h>

#include "fuzz.h"

static char *files;

static FILE *
open_part(const char *path)
{
	char heading[2 * PATH_MAX], *text, *end;
	int len = snprintf(heading, sizeof heading, "= %s\n", path);

	text = strstr(files, heading);
	if (text == NULL)
		return NULL;
	text += len;
	end = strstr(text, "= /");
	return fmemopen(text, end != NULL ? (size_t)(end - text) : strlen(text), "r");
}

#define fopen(path, mode) open_part(path)
#define IDEM_MODULE_FILE ""
/* NOLINTBEGIN(bugprone-suspicious-include) */
#include "serve/nginx.c"
#include "serve/processors.c"
#include "stores/memory/room.c"
/* NOLINTEND(bugprone-suspicious-include) */

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct idem_memory_room room, machine = {UNKNOWN, UNKNOWN};
	unsigned long version[3];
	bool is_new;
	char end;

	files = string_copy(data, size);
	require(cgroup_quota() >= 1);
	idem_memory_room(&room);
	look_at_machine("", &machine);
	require(room.bytes_total <= machine.bytes_total && room.bytes_free <= machine.bytes_free);
	is_new = has_directive(files);
	if (sscanf(files, "nginx version: nginx/%3lu.%3lu.%3lu%c", version, version + 1, version + 2, &end) ==
	            4 &&
	    end == '\n' && strchr(files, '-') == NULL)
		require(is_new == (version[0] * 1000000 + version[1] * 1000 + version[2] >= 1025001));
	free(files);
	return 0;
}
