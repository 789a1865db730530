/* The page's plots over time, as stacked bars in SVG. */
#include "io/show.h"
#include "report/report.h"

struct series {
	const char *name, *colour;
	enum fact fact;
};

/* Requests with a key have a series of their own. */
static uint64_t
value_of(const uint64_t *counts, const struct series *series)
{
	return counts[series->fact] - (series->fact == REQUESTS ? counts[WITH_KEY] : 0);
}

static void
plot(const struct report *report, const char *title, const struct series both[2])
{
	uint64_t first = report->first / report->period_s,
		 count = report->last / report->period_s - first + 1, peak = 0;
	const char *from = date_of(report->first), *to = date_of(report->last);
	char period[TIME_TEXT_LEN];

	for (size_t i = 0; i < PERIODS; i++) {
		uint64_t sum = value_of(report->periods[i], both) + value_of(report->periods[i], both + 1);

		peak = sum > peak ? sum : peak;
	}
	show_time((uint64_t)report->period_s * 1000, period);
	(void)printf("<figure><h2>%s <small>up to %s in %s</small></h2>\n<svg role=img aria-label='%s over "
	             "time' viewBox='0 0 %" PRIu64 " 100' preserveAspectRatio=none>\n",
	             title, count_of(peak, NULL), period, title, count);
	for (uint64_t x = 0; x < count && peak > 0; x++) {
		double y = 100;

		for (const struct series *each = both; each < both + 2; each++) {
			uint64_t value = value_of(report->periods[(first + x) % PERIODS], each);
			double height = 100 * (double)value / (double)peak;

			y -= height;
			(void)printf("<rect x=%" PRIu64 ".1 y=%.2f width=.8 height=%.2f "
			             "fill='var(--%s)'><title>%s: %s %s</title></rect>\n",
			             x, y, height, each->colour, date_of((first + x) * report->period_s),
			             count_of(value, NULL), each->name);
		}
	}
	(void)printf("</svg><small class=axis><span>%.10s %.5s</span><span>%.10s %.5s "
	             "UTC</span></small><figcaption>",
	             from, from + 11, to, to + 11);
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
	     (struct series[]){{"with a key", "blue", WITH_KEY}, {"without", "grey", REQUESTS}});
	plot(report, "Duplicates",
	     (struct series[]){{"keyed", "green", KEYED}, {"keyless (probable)", "amber", KEYLESS}});
	plot(report, "Problems",
	     (struct series[]){
		     {report->counts[OBSERVED] > 0 ? "would be refused" : "refused", "red", REFUSED},
		     {"in doubt", "amber", DOUBTS}});
	(void)puts("</div>");
}
