/* Knows which settings can cure a finding, so that a change of others does not hide it. */
#include "report/report.h"

static const char *
find_cures(enum topic topic, const char *subject)
{
	static const struct {
		const char *part_of_code, *cures;
	} warnings[] = {{"-ignored", TENANT_CURES},
	                {"store-", "store ttl"},
	                {"session-", "defaults session_cookies hide_header"},
	                {"label-", "label"},
	                {"upload-", "proxy_request_buffering"},
	                {"body-varies", "fingerprint fingerprint_body"},
	                {"key-", "key"},
	                {"-recorded", "outcome unknown fingerprint"},
	                {"proxy-", "outcome unknown"},
	                {"errors-", "outcome retryable"}};

	for (size_t i = 0; topic == GATEWAY_WARNING && i < sizeof warnings / sizeof *warnings; i++)
		if (strstr(subject, warnings[i].part_of_code) != NULL)
			return warnings[i].cures;
	return is(subject, "outcome-unknown") ? "in_doubt outcome unknown retryable" : topics[topic].cures;
}

/* For tenants and headers, only a value that names them is a cure. */
bool
finding_is_outdated(enum topic topic, const struct finding *finding)
{
	static const char of_header[] = "header-ignored=";
	const char *subject = finding->subject, *cures = find_cures(topic, subject), *needed = NULL;

	if (topic == TENANTS || (topic == GATEWAY_WARNING && strstr(subject, "host-ignored") == subject))
		needed = "host";
	else if (topic == GATEWAY_WARNING && strstr(subject, of_header) == subject)
		needed = header_variable(subject + strlen(of_header));
	else if (topic == GATEWAY_WARNING && strstr(subject, "claim-ignored") == subject)
		needed = "$tenant";
	else if (topic == OTHER_KEY && !settings_changed(finding->settings, finding->path, "contract"))
		needed = header_variable(subject);
	return needed != NULL ? settings_added(finding->settings, finding->path, cures, needed)
	                      : settings_changed(finding->settings, finding->path, cures);
}
