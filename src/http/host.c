/* Finds the host that a client has asked for. */
#include "../base/ascii.h"
#include "../base/bytes.h"
#include "rules.h"

/*
 * Tells whether a host is an IP address or an internal name, and so names no tenant.  A name without a dot
 * belongs to a container or a service.
 */
static bool
is_address(struct idem_bytes host)
{
	static const char *const of_replicas[] = {".svc", ".cluster.local", ".compute.internal",
	                                          ".ec2.internal"};
	const char *text = host.data;

	for (size_t i = 0; i < sizeof of_replicas / sizeof *of_replicas; i++) {
		size_t len = strlen(of_replicas[i]);

		if (host.len > len && memcmp(text + host.len - len, of_replicas[i], len) == 0)
			return true;
	}
	for (size_t i = 0; i < host.len; i++)
		if (text[i] != '.' && (text[i] < '0' || text[i] > '9'))
			return text[0] == '[' || memchr(text, '.', host.len) == NULL;
	return true;
}

struct idem_bytes
idem_http_read_host(struct idem_bytes value, char *out)
{
	const char *text = value.data;
	size_t len = 0;

	for (; len < value.len && text[len] != ':' && text[len] != ','; len++)
		out[len] = idem_ascii_lower(text[len]);
	return (struct idem_bytes){out, len - (len > 0 && out[len - 1] == '.')};
}

struct idem_bytes
idem_http_name_tenant(struct idem_bytes host)
{
	struct idem_bytes rest = host;

	if (is_address(host))
		return (struct idem_bytes){0};
	return idem_bytes_is(idem_bytes_take(&rest, 4), "www.") ? rest : host;
}

/* A comma counts like a new line, because Node and WSGI servers join a header's lines. */
void
idem_http_forward_host(struct idem_http_host *host, enum idem_host reader, struct idem_bytes line, char *out)
{
	for (bool begins_line = true; line.len > 0 && is_address(host->name); begins_line = false) {
		const struct idem_bytes text = idem_bytes_split(&line, ',');
		const struct idem_bytes name =
			idem_http_read_host(begins_line ? text : idem_bytes_trim(text), out);

		if (begins_line && !host->has_read_line) {
			host->name = name;
		} else if (!is_address(name)) {
			host->name = name;
			host->is_recent = !begins_line || reader != IDEM_HOST_MODULE;
		}
		out += text.len;
	}
	host->has_read_line = true;
}
