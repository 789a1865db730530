/* Lists and recognizes the noise in a request.  "make docs" prints the lists in the reference. */
#include "noise.h"

#include "fields.h"

const char *const idem_noise_fields[] = {
	/* HTTP/2's spelling of the request line, which is compared anyway */
	":method", ":path", ":scheme",
	/* the transport and reloads */
	"content-length", "transfer-encoding", "connection", "keep-alive", "expect", "te", "early-data",
	"cache-control", "pragma", "priority", "date", "x-amz-date", "x-ms-date",
	/* cookies, which have their own rule, and what is derived from a cookie or a token */
	"cookie", "x-csrf-token", "x-csrftoken", "x-xsrf-token", "dpop",
	/* what a browser says of itself */
	"rtt", "downlink", "ect", "sec-fetch-dest", "sec-fetch-mode", "sec-fetch-site",
	"sec-fetch-storage-access", "sec-fetch-user", "sec-ch-device-memory", "sec-ch-dpr",
	"sec-ch-prefers-color-scheme", "sec-ch-prefers-reduced-motion", "sec-ch-ua", "sec-ch-ua-arch",
	"sec-ch-ua-bitness", "sec-ch-ua-form-factors", "sec-ch-ua-full-version",
	"sec-ch-ua-full-version-list", "sec-ch-ua-mobile", "sec-ch-ua-model", "sec-ch-ua-platform",
	"sec-ch-ua-platform-version", "sec-ch-ua-wow64", "sec-ch-viewport-height", "sec-ch-viewport-width",
	"sec-ch-width",
	/* traces and requests' ids */
	"traceparent", "tracestate", "baggage", "b3", "x-b3-flags", "x-b3-parentspanid", "x-b3-sampled",
	"x-b3-spanid", "x-b3-traceid", "x-datadog-origin", "x-datadog-parent-id",
	"x-datadog-sampling-priority", "x-datadog-tags", "x-datadog-trace-id", "sentry-trace", "newrelic",
	"uber-trace-id", "elastic-apm-traceparent", "x-amzn-trace-id", "x-cloud-trace-context", "x-trace-id",
	"request-id", "x-request-id", "x-correlation-id", "correlation-id", "x-unique-id",
	"x-ms-client-request-id", "x-turbo-request-id",
	/* retries */
	"x-retry-count", "x-stainless-retry-count", "amz-sdk-request", "amz-sdk-invocation-id",
	"grpc-timeout", "x-envoy-attempt-count", "x-envoy-expected-rq-timeout-ms",
	/* proxies and CDNs */
	"via", "forwarded", "x-forwarded-for", "x-forwarded-server", "x-original-forwarded-for", "x-real-ip",
	"x-client-ip", "true-client-ip", "x-envoy-external-address", "x-request-start", "x-queue-start",
	"connect-time", "total-route-time", "x-varnish", "x-timer", "fastly-ff", "fastly-client-ip", "cf-ray",
	"cf-connecting-ip", "cdn-loop", "x-amz-cf-id", "cloudfront-viewer-address", "x-azure-ref",
	"x-arr-log-id", "x-vercel-id", "fly-request-id", "fly-client-ip", "x-kong-request-id",
	"x-nf-request-id", "rndr-id", "x-railway-request-id", "x-vercel-proxy-signature",
	"x-vercel-proxy-signature-ts", "x-appengine-request-log-id", "x-appgw-trace-id", "fly-traceparent",
	NULL};

const char *const idem_noise_cookies[] = {"_ga",
                                          "_ga_*",
                                          "_gid",
                                          "_gat",
                                          "_gat_*",
                                          "_gcl_*",
                                          "__utm*",
                                          "_fbp",
                                          "_fbc",
                                          "_clck",
                                          "_clsk",
                                          "_dd_s",
                                          "_uetsid",
                                          "_uetvid",
                                          "_hj*",
                                          "_pk_*",
                                          "__hs*",
                                          "ph_phc_*",
                                          "*_mixpanel",
                                          "optanonconsent",
                                          "optanonalertboxclosed",
                                          "cookieconsent",
                                          "euconsent-v2",
                                          "cookieyes-consent",
                                          "__vdpl",
                                          "__cf*",
                                          "route",
                                          "serverid",
                                          "gclb",
                                          "ingresscookie",
                                          "awselb",
                                          "awsalb*",
                                          "arraffinity*",
                                          "applicationgatewayaffinity*",
                                          "bigipserver*",
                                          NULL};

bool
idem_is_noise_field(struct idem_bytes name)
{
	for (const char *const *each = idem_noise_fields; *each != NULL; each++)
		if (idem_ascii_is(name, *each))
			return true;
	return false;
}

static bool
matches(struct idem_bytes name, const char *pattern)
{
	const size_t fixed_len = strlen(pattern) - 1;
	const char *text = name.data;

	if (pattern[0] == '*')
		return name.len >= fixed_len &&
		       idem_ascii_is((struct idem_bytes){text + name.len - fixed_len, fixed_len},
		                     pattern + 1);
	if (pattern[fixed_len] != '*')
		return idem_ascii_is(name, pattern);
	for (size_t i = 0; i < fixed_len; i++)
		if (i == name.len || idem_ascii_lower(text[i]) != pattern[i])
			return false;
	return true;
}

bool
idem_is_noise_cookie(struct idem_bytes name)
{
	for (const char *const *pattern = idem_noise_cookies; *pattern != NULL; pattern++)
		if (matches(name, *pattern))
			return true;
	return false;
}
