/* Writes headings, paragraphs and tables to stdout, as text or as HTML. */
#include "report/layout.h"

#include <string.h>

#include "io/pool.h"

#define LINE_WIDTH 100

/* A longer cell would push the later columns off the screen.  A page wraps it, and text gives it a line. */
static constexpr size_t PAGE_CELL_MAX = 30;
static constexpr size_t TEXT_CELL_MAX = 80;

bool layout_is_html;

void
put_markup(const char *for_page, const char *for_text)
{
	(void)fputs(layout_is_html ? for_page : for_text, stdout);
}

void
put_text(const char *text)
{
	for (; *text != '\0'; text++)
		(void)printf(layout_is_html && strchr("<>&\"'", *text) != NULL ? "&#%d;" : "%c", *text);
}

void
put_heading(const char *text)
{
	put_markup("<h2>", "\n");
	put_text(text);
	put_markup("</h2>\n", "\n");
}

void
open_details(const char *title)
{
	put_markup("<details class=part><summary>", "\n");
	put_text(title);
	put_markup("</summary>\n", "\n");
}

void
close_details(void)
{
	put_markup("</details>\n", "");
}

/* Treats line breaks in text as spaces, so that they cannot end a "#" comment in a written configuration. */
void
put_wrapped(FILE *out, const char *first, const char *later, const char *text)
{
	size_t column = 0;

	(void)fputs(first, out);
	for (size_t len; *text != '\0'; text += len + (text[len] != '\0'), column += len + 1) {
		len = strcspn(text, " \r\n");
		if (column > 0 && strlen(first) + column + len > LINE_WIDTH) {
			(void)fprintf(out, "\n%s", later);
			column = 0;
		}
		(void)fprintf(out, "%s%.*s", column > 0 ? " " : "", (int)len, text);
	}
	(void)fputc('\n', out);
}

void
put_paragraph(const char *bullet, const char *text)
{
	if (!layout_is_html) {
		put_wrapped(stdout, bullet, pool_printf("%*s", (int)strlen(bullet), ""), text);
		return;
	}
	put_markup("<p>", "");
	put_text(text);
	put_markup("</p>\n", "");
}

void
put_code(const char *indent, const char *lines)
{
	put_markup("<div class=code>", "");
	for (size_t len; *lines != '\0'; lines += len + (lines[len] == '\n')) {
		len = strcspn(lines, "\n");
		put_markup("", len > 0 ? indent : "");
		put_text(pool_printf("%.*s\n", (int)len, lines));
	}
	put_markup("</div>\n", "");
}

static size_t
count_characters(const char *text)
{
	size_t count = 0;

	for (; *text != '\0'; text++)
		count += (*text & 0xc0) != 0x80;
	return count;
}

void
put_grid(const char *indent, const struct grid *grid)
{
	size_t widths[COLUMNS_MAX] = {0}, last = 0;

	for (size_t column = 0; column < COLUMNS_MAX; column++)
		for (size_t row = 0; row < grid->rows && grid->cells[0][column] != NULL; row++) {
			size_t width = count_characters(grid->cells[row][column]);

			if (width > widths[column] && width <= TEXT_CELL_MAX)
				widths[column] = width;
			last = column;
		}
	put_markup("<div class=table><table>", "");
	for (size_t row = 0; row < grid->rows; row++) {
		size_t end = strlen(indent); /* of the column */

		put_markup("<tr>", indent);
		for (size_t column = 0; column <= last; column++) {
			bool is_number = column >= grid->first_number,
			     is_padded = !layout_is_html && (is_number || column < last);
			const char *cell = grid->cells[row][column];
			const char *class = is_number ? " class=count" : "";
			size_t width, bytes;

			if (grid->cells[0][column] == NULL)
				continue;
			width = count_characters(cell);
			bytes = is_padded ? widths[column] + strlen(cell) - width : 0;
			end += 2 + widths[column];
			if (!is_number && width > PAGE_CELL_MAX)
				class = " class=long";
			put_markup(pool_printf("<t%c%s>", row == 0 ? 'h' : 'd', class), "  ");
			put_text(pool_printf(is_number ? "%*s" : "%-*s", (int)bytes, cell));
			if (width > widths[column] && column < last)
				put_markup("", pool_printf("\n%*s", (int)end, ""));
		}
		put_text("\n");
	}
	put_markup("</table></div>\n", "");
}
