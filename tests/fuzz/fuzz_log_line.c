/* A line of the access log, for idem report.  The prefix that a rule gets from it needs no quotes. */
#include "fuzz.h"
#include "report/report.h"

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char special[] = " \t\r\n\"'\\;{}$#%=*";
	static struct report report;
	char *line = strndup(size > 0 ? (const char *)data : "", size);
	struct entry entry;
	struct path path;

	require(line != NULL);
	if (entry_read(line, strlen(line), &entry)) {
		report_read_path(&report, &entry, &path);
		require(path.normal[0] == '/' && !strstr(path.normal, "//") && !strstr(path.normal, "/../"));
		require(path.location_len > 0 && path.location_len <= path.prefix_len);
		require(!has_any_of((struct idem_bytes){path.normal, path.prefix_len}, special,
		                    sizeof special));
	}
	free(line);
	return 0;
}
