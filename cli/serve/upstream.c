/* Where the API of a ready gateway is, and which names its certificates must have. */
#define _GNU_SOURCE /* memrchr() */
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "serve/serve.h"

bool
serve_read_upstream(const char *url, struct serve_upstream *ret)
{
	const char *rest;

	if (strncmp(url, "http://", 7) == 0) {
		ret->scheme = "http";
		rest = url + 7;
	} else if (strncmp(url, "https://", 8) == 0) {
		ret->scheme = "https";
		rest = url + 8;
	} else {
		say("--upstream: \"%s\" begins with neither http:// nor https://", url);
		return false;
	}
	ret->server = rest;
	ret->server_len = strncmp(rest, "unix:", 5) == 0 ? strlen(rest) : strcspn(rest, "/");
	ret->path = rest + ret->server_len;
	ret->path_len = strlen(ret->path);
	while (ret->path_len > 0 && ret->path[ret->path_len - 1] == '/')
		ret->path_len--;
	if (ret->server_len > 0 && strpbrk(rest, " \t;{}\"'\\?#$@") == NULL)
		return true;
	say("--upstream: \"%s\" is not of the form http://HOST[:PORT][/PATH] or http://unix:PATH", url);
	return false;
}

bool
serve_read_upstreams(const struct serve *serve, struct serve_upstream *ret_first)
{
	struct serve_upstream other;

	if (!serve_read_upstream(serve->upstreams.all[0], ret_first))
		return false;
	for (size_t i = 1; i < serve->upstreams.count; i++) {
		if (!serve_read_upstream(serve->upstreams.all[i], &other))
			return false;
		if (strcmp(ret_first->scheme, other.scheme) != 0 || ret_first->path_len != other.path_len ||
		    memcmp(ret_first->path, other.path, other.path_len) != 0) {
			say("--upstream: \"%s\" and \"%s\" must have the same scheme and path",
			    serve->upstreams.all[0], serve->upstreams.all[i]);
			return false;
		}
	}
	return true;
}

struct server {
	char host[NI_MAXHOST]; /* without brackets */
	char port[NI_MAXSERV]; /* empty: a Unix socket, and host is "unix:PATH" */
	bool tls, named;
};

static struct server
server_of(const char *url)
{
	struct serve_upstream upstream;
	struct server server = {0};
	const char *host, *end, *colon;

	if (!serve_read_upstream(url, &upstream))
		return server; /* it was read before */
	server.tls = upstream.scheme[4] == 's';
	host = upstream.server;
	end = host + upstream.server_len;
	colon = memrchr(host, ':', upstream.server_len);
	if (strncmp(host, "unix:", 5) != 0) {
		(void)snprintf(server.port, sizeof server.port, "%d", server.tls ? 443 : 80);
		if (colon != NULL && end[-1] != ']') {
			(void)snprintf(server.port, sizeof server.port, "%.*s", (int)(end - colon - 1),
			               colon + 1);
			end = colon;
		}
		server.named = *host != '[' && host + strspn(host, "0123456789.") < end;
	}
	if (*host == '[' && end[-1] == ']') {
		host++;
		end--;
	}
	(void)snprintf(server.host, sizeof server.host, "%.*s", (int)(end - host), host);
	return server;
}

/* Its host is the name for the certificates of servers that are given by address. */
static struct server
first_named(const struct serve *serve)
{
	struct server server = {.named = true};
	const char *name = serve->upstream_name;

	for (size_t i = 0; name == NULL && i < serve->upstreams.count; i++)
		if (server_of(serve->upstreams.all[i]).named)
			return server_of(serve->upstreams.all[i]);
	if (name == NULL && serve->upstream_host == NULL)
		return server_of(serve->upstreams.all[0]);
	if (name == NULL)
		name = serve->upstream_host;
	(void)snprintf(server.host, sizeof server.host, "%.*s", (int)strcspn(name, ":"), name);
	return server;
}

bool
serve_can_verify(const struct serve *serve)
{
	if (!server_of(serve->upstreams.all[0]).tls || first_named(serve).named)
		return true;
	for (size_t i = 0; i < serve->sets.count; i++)
		if (strncmp(serve->sets.all[i], "proxy_ssl_name=", 15) == 0 ||
		    strcmp(serve->sets.all[i], "proxy_ssl_verify=off") == 0)
			return true;
	say("--upstream: \"%s\" has no name, and nginx does not check the addresses in a certificate: say "
	    "--upstream-name NAME",
	    serve->upstreams.all[0]);
	return false;
}

static bool
has_several_names(const struct serve *serve)
{
	struct server first = first_named(serve);

	for (size_t i = 0; serve->upstream_name == NULL && i < serve->upstreams.count; i++) {
		struct server server = server_of(serve->upstreams.all[i]);

		if (server.tls && server.named && strcmp(server.host, first.host) != 0)
			return true;
	}
	return false;
}

static void
put_address(FILE *out, const char *host, const char *port)
{
	if (port[0] == '\0')
		(void)fputs(host, out);
	else
		(void)fprintf(out, strchr(host, ':') != NULL ? "[%s]:%s" : "%s:%s", host, port);
}

static void
put_server(FILE *out, const char *host, const char *port)
{
	(void)fputs("        server ", out);
	put_address(out, host, port);
	(void)fputs(";\n", out);
}

/* Each of its addresses as a line of the upstream, and as one of the map of names. */
static bool
put_resolved(FILE *out, FILE *names, const struct server *server)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_ADDRCONFIG};
	struct addrinfo *all;
	char address[NI_MAXHOST];
	int rc = getaddrinfo(server->host, NULL, &hints, &all);

	if (rc == 0) {
		for (const struct addrinfo *each = all; each != NULL; each = each->ai_next) {
			rc = getnameinfo(each->ai_addr, each->ai_addrlen, address, sizeof address, NULL, 0,
			                 NI_NUMERICHOST);
			if (rc != 0)
				break;
			put_server(out, address, server->port);
			(void)fputs("        \"~(?:^| )\\Q", names);
			put_address(names, address, server->port);
			(void)fprintf(names, "\\E$\" \"%s\";\n", server->host);
		}
		freeaddrinfo(all);
	}
	if (rc != 0)
		say("--upstream: %s: %s", server->host, gai_strerror(rc));
	return rc == 0;
}

/* names: NULL, if one is for all. */
static bool
put_upstream(FILE *out, FILE *names, const struct serve *serve)
{
	(void)fputs("    upstream api {\n", out);
	for (size_t i = 0; i < serve->upstreams.count; i++) {
		struct server server = server_of(serve->upstreams.all[i]);

		if (names == NULL || !server.named)
			put_server(out, server.host, server.port);
		else if (!put_resolved(out, names, &server))
			return false;
	}
	(void)fprintf(
		out,
		"\n"
		"        # Below the time after which the API itself closes an idle connection: one that it\n"
		"        # closes just as a request goes out leaves that request's key in doubt.\n"
		"        keepalive 32;\n"
		"        keepalive_timeout %s;\n"
		"    }\n\n",
		serve->upstream_idle);
	return true;
}

/* nginx tells only the address of the server that it is trying, at the end of $upstream_addr. */
bool
serve_put_upstreams(FILE *out, const struct serve *serve)
{
	struct server first = first_named(serve);
	char *lines = NULL;
	size_t len;
	FILE *names;
	bool good;

	if (!has_several_names(serve))
		return put_upstream(out, NULL, serve);
	names = open_memstream(&lines, &len);
	good = names != NULL && put_upstream(out, names, serve);
	if (names == NULL || fclose(names) != 0) {
		say("out of memory");
		good = false;
	}
	if (good)
		(void)fprintf(out,
		              "    map $upstream_addr $api_name {\n        volatile;\n%s        default "
		              "\"%s\";\n    }\n\n",
		              lines, first.host);
	free(lines);
	return good;
}

void
serve_put_tls_name(FILE *out, const struct serve *serve)
{
	struct server first = first_named(serve);

	(void)fprintf(out, "        proxy_ssl_name \"%s\";\n",
	              has_several_names(serve) ? "$api_name" : first.host);
}
