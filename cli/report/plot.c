/* The page's plots over time, as stacked bars in SVG. */
#include "io/show.h"
#include "report/report.h"

/* The area of the bars. */
static constexpr int LEFT = 56;
static constexpr int TOP = 10;
static constexpr int WIDTH = 470;
static constexpr int HEIGHT = 110;

struct series {
	const char *name, *colour;
	enum fact fact;
};

/* Subtracts the requests with a key from REQUESTS, because they are plotted as a separate series. */
static uint64_t
value_of(const uint64_t *counts, const struct series *series)
{
	return counts[series->fact] - (series->fact == REQUESTS ? counts[WITH_KEY] : 0);
}

/* Returns a round and even number that is at least peak, so that its half can be a tick too. */
static uint64_t
round_up(uint64_t peak)
{
	uint64_t step = 2;

	while (peak > 5 * step)
		step *= 10;
	return peak == 0 ? step : (peak + step - 1) / step * step;
}

static void
put_axes(uint64_t top, uint64_t from, uint64_t to)
{
	static const char *const anchors[] = {"start", "middle", "end"};

	for (unsigned tick = 0; tick <= 2; tick++) {
		const char *date = date_of(from + (to - from) * tick / 2);
		unsigned x = LEFT + WIDTH * tick / 2, y = TOP + HEIGHT - HEIGHT * tick / 2;

		(void)printf("<path d='M%d %uh%d M%u %dv5'/><text x=%d y=%u text-anchor=end>%s</text>\n",
		             LEFT, y, WIDTH, x, TOP + HEIGHT, LEFT - 6, y + 4,
		             count_of(top * tick / 2, NULL));
		(void)printf("<text x=%u y=%d text-anchor=%s>%.5s %.*s%s</text>\n", x, TOP + HEIGHT + 18,
		             anchors[tick], date + 5, to - from < 600 ? 8 : 5, date + 11,
		             tick == 2 ? " UTC" : "");
	}
}

static void
plot(const struct report *report, const char *title, const struct series both[2])
{
	uint64_t first = report->first / report->period_s,
		 count = report->last / report->period_s - first + 1, top = 0;
	double slot = WIDTH / (double)count;
	char period[TIME_TEXT_LEN], *zero;

	for (size_t i = 0; i < PERIODS; i++) {
		uint64_t sum = value_of(report->periods[i], both) + value_of(report->periods[i], both + 1);

		top = sum > top ? sum : top;
	}
	top = round_up(top);
	show_time((uint64_t)report->period_s * 1000, period);
	zero = strstr(period, " 0 "); /* as in "1 h 0 min" */
	if (zero != NULL)
		*zero = '\0';
	(void)printf("<figure><h2>%s <small>per %s</small></h2>\n<svg role=img aria-label='%s over time' "
	             "viewBox='0 0 %d %d'>\n",
	             title, period, title, LEFT + WIDTH + 1, TOP + HEIGHT + 24);
	put_axes(top, first * report->period_s, (first + count) * report->period_s);
	for (uint64_t x = 0; x < count; x++) {
		double y = TOP + HEIGHT;

		for (const struct series *each = both; each < both + 2; each++) {
			uint64_t value = value_of(report->periods[(first + x) % PERIODS], each);
			double height = HEIGHT * (double)value / (double)top;

			y -= height;
			(void)printf("<rect x=%.2f y=%.2f width=%.2f height=%.2f fill='var(--%s)'><title>%s: "
			             "%s %s</title></rect>\n",
			             LEFT + slot * ((double)x + 0.1), y, slot * 0.8, height, each->colour,
			             date_of((first + x) * report->period_s), count_of(value, NULL),
			             each->name);
		}
	}
	(void)fputs("</svg><figcaption>", stdout);
	for (const struct series *each = both; each < both + 2; each++)
		(void)printf("<span style='color: var(--%s)'>&#9632;</span> <b>%s</b> %s&ensp; ",
		             each->colour, count_of(value_of(report->counts, each), NULL), each->name);
	(void)puts("</figcaption></figure>");
}

void
report_plot(const struct report *report)
{
	(void)puts("<div class=plots>");
	plot(report, "Requests",
	     (struct series[]){{"sent a key", "blue", WITH_KEY}, {"sent none", "grey", REQUESTS}});
	plot(report, "Double executions",
	     (struct series[]){{"ran twice", "red", DOUBLED}, {"probably ran twice", "amber", KEYLESS}});
	(void)puts("</div>");
}
