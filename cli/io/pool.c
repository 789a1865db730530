/* Memory that lives until the process ends. */
#include "io/pool.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/exit_code.h"
#include "io/message.h"

/* The list keeps the blocks reachable for leak checkers. */
static struct block {
	struct block *next;
	max_align_t data[];
} * blocks;

void
exit_without_memory(void)
{
	(void)out_of_memory();
	exit(EXIT_NO);
}

void *
pool_alloc(size_t size)
{
	struct block *block = calloc(1, sizeof *block + size);

	if (block == NULL)
		exit_without_memory();
	block->next = blocks;
	blocks = block;
	return block->data;
}

char *
pool_copy(const char *data, size_t len)
{
	char *copy = pool_alloc(len + 1);

	if (len > 0)
		memcpy(copy, data, len);
	return copy;
}

char *
pool_printf(const char *format, ...)
{
	va_list arguments;
	char *text;
	int len;

	va_start(arguments, format);
	len = vsnprintf(NULL, 0, format, arguments);
	va_end(arguments);
	if (len < 0)
		exit_without_memory();
	text = pool_alloc((size_t)len + 1);
	va_start(arguments, format);
	(void)vsnprintf(text, (size_t)len + 1, format, arguments);
	va_end(arguments);
	return text;
}

struct text
pool_splice(struct text text, size_t start, size_t end, struct text replacement)
{
	size_t len = text.len - (end - start) + replacement.len;
	char *data = pool_alloc(len + 1);

	memcpy(data, text.data, start);
	memcpy(data + start, replacement.data, replacement.len);
	memcpy(data + start + replacement.len, text.data + end, text.len - end);
	return (struct text){data, len};
}

struct text
text_of(const char *string)
{
	return (struct text){string, strlen(string)};
}
