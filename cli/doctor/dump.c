/*
 * idem doctor: finds the stores in the output of "nginx -T", and builds the report that the module would
 * normally write.  This is needed because sudo closes the report's file descriptor.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "doctor/doctor.h"

#define BLANKS " \t\r"

/* A word as the configuration spells it, without its quotes. */
struct word {
	const char *begin, *end;
};

/*
 * Reads a word as nginx does, except that a word never continues on the next line.  Returns false if the
 * directive has no further word.
 */
static bool
read_word(const char **at, struct word *ret_word)
{
	const char *p = *at + strspn(*at, BLANKS "\n"), *ends = BLANKS "\n;{";
	bool is_quoted;

	while (*p == '#') {
		p += strcspn(p, "\n");
		p += strspn(p, BLANKS "\n");
	}
	*at = p;
	if (strchr(";{}", *p) != NULL)
		return false;
	is_quoted = *p == '"' || *p == '\'';
	if (is_quoted)
		ends = *p++ == '"' ? "\"\n" : "'\n";
	ret_word->begin = p;
	while (strchr(ends, *p) == NULL)
		p += (p[0] == '\\' && p[1] != '\0') || (p[0] == '$' && p[1] == '{') ? 2 : 1;
	ret_word->end = p;
	*at = p + (is_quoted && *p != '\0');
	return true;
}

static bool
is_word(struct word word, const char *text)
{
	return (size_t)(word.end - word.begin) == strlen(text) && memcmp(word.begin, text, strlen(text)) == 0;
}

/* Errors show in ferror(). */
static void
write_word(struct word word, FILE *report)
{
	static const char escapes[] = "\"'\\trn", meanings[] = "\"'\\\t\r\n";

	for (const char *p = word.begin; p < word.end; p++) {
		const char *escape = *p == '\\' && p + 1 < word.end ? strchr(escapes, p[1]) : NULL;

		(void)putc(escape != NULL ? meanings[escape - escapes] : *p, report);
		p += escape != NULL;
	}
	(void)putc('\0', report);
}

static unsigned
skip_words(const char **at)
{
	unsigned count = 0;

	for (struct word word; read_word(at, &word);)
		count++;
	return count;
}

/*
 * Finds the next directive with this name and at least this many arguments, and moves *at to its arguments.
 * It treats the first word of every line as a possible directive, because a block of Lua or Perl does not
 * follow nginx's grammar.
 */
static bool
find_directive(const char **at, const char *name, unsigned arguments)
{
	for (bool is_first = true; **at != '\0';) {
		const char *before = *at, *rest;
		struct word word;

		if (!read_word(at, &word)) {
			*at += **at != '\0';
			is_first = true;
			continue;
		}
		rest = *at;
		is_first |= memchr(before, '\n', (size_t)(word.begin - before)) != NULL;
		if (is_first && is_word(word, name) && skip_words(&rest) >= arguments && *rest == ';')
			return true;
		is_first = false;
	}
	return false;
}

/* Returns the first argument of the first directive with this name, or an empty word. */
static struct word
find_value(const char *dump, const char *name)
{
	struct word value = {dump, dump};

	if (find_directive(&dump, name, 1))
		(void)read_word(&dump, &value);
	return value;
}

static long
count_workers(const char *dump)
{
	struct word value = find_value(dump, "worker_processes");

	if (value.begin == value.end)
		return 1;
	return is_word(value, "auto") ? sysconf(_SC_NPROCESSORS_ONLN) : strtol(value.begin, NULL, 10);
}

bool
doctor_convert_dump(const char *dump, FILE *report)
{
	unsigned stores = 0;
	struct word word;

	for (const char *at = dump; find_directive(&at, "idempotency_store", 2); (void)skip_words(&at))
		stores++;
	write_word(find_value(dump, "pid"), report);
	/* The dump does not show nginx's prefix directory, so that field of the report stays empty. */
	(void)fprintf(report, "%ld%c%c%u%c", count_workers(dump), '\0', '\0', stores, '\0');
	for (const char *at = dump; find_directive(&at, "idempotency_store", 2) && read_word(&at, &word);) {
		const char *rest = at;

		write_word(word, report);
		(void)fprintf(report, "%u%c", skip_words(&rest), '\0');
		while (read_word(&at, &word))
			write_word(word, report);
	}
	return fflush(report) == 0 && !ferror(report);
}
