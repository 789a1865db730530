/* Writes headings, paragraphs and tables to stdout, as text or as HTML.  All texts are escaped. */
#ifndef IDEM_CLI_REPORT_LAYOUT_H
#define IDEM_CLI_REPORT_LAYOUT_H

#include <stdbool.h>
#include <stdio.h>

#define COLUMNS_MAX 12

struct grid {
	const char *(
		*cells)[COLUMNS_MAX]; /* the first row has the headings; a column without one is left out */
	size_t rows;
	size_t first_number; /* the columns from here on are aligned to the right */
};

extern bool layout_is_html;

/* Writes for_page if the output is HTML, and for_text if it is plain text.  Escapes neither. */
void put_markup(const char *for_page, const char *for_text);
void put_text(const char *text);
void put_heading(const char *text);
/* Begins a section that is collapsed in HTML. */
void open_details(const char *title);
void close_details(void);
/* In text output, the argument "bullet" is written before the first line. */
void put_paragraph(const char *bullet, const char *text);
/* Each line of a text is indented. */
void put_code(const char *indent, const char *lines);
void put_grid(const char *indent, const struct grid *grid);

/*
 * Writes plain text, wrapped into lines.  The arguments first and later are the prefixes of the first line
 * and of later lines.
 */
void put_wrapped(FILE *out, const char *first, const char *later, const char *text);

#endif
