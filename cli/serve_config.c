/* The nginx configuration of a ready gateway: complete, and a start for one of one's own. */
#define _GNU_SOURCE /* memrchr() */
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "say.h"
#include "serve.h"

/* ---- words ---- */

/* As one word of nginx's. */
static void
put_quoted(FILE *out, const char *text, size_t len)
{
	(void)fputc('"', out);
	for (size_t i = 0; i < len; i++) {
		if (text[i] == '"' || text[i] == '\\')
			(void)fputc('\\', out);
		(void)fputc(text[i], out);
	}
	(void)fputc('"', out);
}

static void
put_directive(FILE *out, int depth, const char *name, const char *value)
{
	(void)fprintf(out, "%*s%s ", 4 * depth, "", name);
	put_quoted(out, value, strlen(value));
	(void)fputs(";\n", out);
}

/* ---- upstreams ---- */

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

static bool
read_upstreams(const struct serve *serve, struct serve_upstream *ret_first)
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

static bool
has_port(const struct serve_upstream *upstream)
{
	const char *end = upstream->server + upstream->server_len;
	const char *colon = memrchr(upstream->server, ':', upstream->server_len);

	return strncmp(upstream->server, "unix:", 5) == 0 ||
	       (colon != NULL && memchr(colon, ']', (size_t)(end - colon)) == NULL);
}

static void
put_upstreams(FILE *out, const struct serve *serve)
{
	struct serve_upstream upstream;

	(void)fputs("    upstream api {\n", out);
	for (size_t i = 0; i < serve->upstreams.count; i++) {
		if (!serve_read_upstream(serve->upstreams.all[i], &upstream))
			continue; /* it was read before */
		(void)fprintf(out, "        server %.*s%s;\n", (int)upstream.server_len, upstream.server,
		              has_port(&upstream)         ? ""
		              : upstream.scheme[4] == 's' ? ":443"
		                                          : ":80");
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
}

/* ---- directives of one's own ---- */

/* Idem's own go without their prefix. */
static bool
is_bare(const char *name, size_t len)
{
	static const char *const names[] = {
		"clean_close",  "conflict_status",
		"correctable",  "docs_url",
		"fingerprint",  "fingerprint_body",
		"hide_header",  "in_doubt",
		"key",          "key_format",
		"key_length",   "key_syntax",
		"label",        "lease",
		"max_response", "methods",
		"outcome",      "required",
		"retry_after",  "retryable",
		"scope",        "store_error",
		"token",        "token_claim",
		"trace_header", "ttl",
		"unknown",      "wait",
	};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (strlen(names[i]) == len && memcmp(names[i], name, len) == 0)
			return true;
	return false;
}

const char *
serve_end_of_word(const char *word)
{
	char quote = *word == '"' || *word == '\'' ? *word++ : '\0';
	bool variable = false, dollar = false;

	for (; *word != '\0'; word++, variable = dollar) {
		dollar = *word == '$';
		if (*word == '\\') {
			if (*++word == '\0')
				return NULL;
		} else if (quote != '\0') {
			if (*word == quote)
				return word[1] == '\0' || word[1] == ' ' ? word + 1 : NULL;
		} else if (*word == ' ') {
			return word;
		} else if (*word == ';' || (*word == '{' && !variable)) {
			return NULL;
		}
	}
	return quote == '\0' ? word : NULL;
}

static bool
is_one_directive(const char *value)
{
	while (value != NULL) {
		value += strspn(value, " ");
		if (*value == '\0')
			return true;
		value = strchr(";{}#", *value) == NULL ? serve_end_of_word(value) : NULL;
	}
	return false;
}

bool
serve_is_directive(const char *text)
{
	size_t len = strcspn(text, "=");

	if (len > 0 && text[len] == '=' && text[len + 1] != '\0' &&
	    strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789_") == len && is_one_directive(text + len + 1))
		return true;
	say("--set: \"%s\" is not of the form NAME=VALUE, or it is more than one directive", text);
	return false;
}

bool
serve_is_same_directive(const char *one, const char *other)
{
	static const char prefix[] = "idempotency_";
	size_t len;

	one += strncmp(one, prefix, sizeof prefix - 1) == 0 ? sizeof prefix - 1 : 0;
	other += strncmp(other, prefix, sizeof prefix - 1) == 0 ? sizeof prefix - 1 : 0;
	len = strcspn(one, "=");
	return is_bare(one, len) && strncmp(one, other, len + 1) == 0 &&
	       strncmp(one, "hide_header=", len + 1) != 0 && strncmp(one, "token_claim=", len + 1) != 0;
}

static void
put_sets(FILE *out, const struct serve *serve)
{
	for (size_t i = 0; i < serve->sets.count; i++) {
		const char *text = serve->sets.all[i];
		size_t len = strcspn(text, "=");

		(void)fprintf(out, "            %s%.*s %s;\n", is_bare(text, len) ? "idempotency_" : "",
		              (int)len, text, text + len + 1);
	}
}

/* ---- parts ---- */

static void
put_log(FILE *out, const struct serve *serve)
{
	struct stat st;

	if (strcmp(serve->log_format, "json") == 0)
		(void)fputs(
			"    log_format requests escape=json\n"
			"        "
			"'{\"time\":\"$time_iso8601\",\"client\":\"$remote_addr\",\"method\":\"$request_"
			"method\",'\n"
			"        '\"uri\":\"$request_uri\",\"status\":$status,\"bytes\":$body_bytes_sent,'\n"
			"        '\"seconds\":$request_time,\"idempotency\":\"$idempotency_result\",'\n"
			"        "
			"'\"attempt\":\"$idempotency_attempt\",\"traceparent\":\"$http_traceparent\"}';\n",
			out);
	else
		(void)fputs("    log_format requests '$time_iso8601 $remote_addr \"$request\" $status "
		            "$body_bytes_sent '\n"
		            "        '${request_time}s $idempotency_result';\n",
		            out);
	/* nginx opens what it writes to, and a socket, as systemd's journal is one, cannot be opened. */
	if (fstat(STDOUT_FILENO, &st) == 0 && S_ISSOCK(st.st_mode))
		(void)fputs("    access_log syslog:server=unix:/dev/log,nohostname,tag=idem requests;\n",
		            out);
	else
		(void)fputs("    access_log /dev/stdout requests;\n", out);
}

static void
put_listens(FILE *out, const struct serve *serve)
{
	for (size_t i = 0; i < serve->listens.count; i++) {
		(void)fputs("        listen ", out);
		put_quoted(out, serve->listens.all[i], strlen(serve->listens.all[i]));
		(void)fprintf(out, "%s;\n",
		              serve->tls_cert == NULL                ? ""
		              : serve->http2_form == HTTP2_PARAMETER ? " ssl http2"
		                                                     : " ssl");
	}
	if (serve->http2_form == HTTP2_DIRECTIVE)
		(void)fputs("        http2 on;\n", out);
	if (serve->tls_cert != NULL) {
		put_directive(out, 2, "ssl_certificate", serve->tls_cert);
		put_directive(out, 2, "ssl_certificate_key", serve->tls_key);
		(void)fputs("        ssl_protocols TLSv1.2 TLSv1.3;\n", out);
	}
}

/* The value of a directive that sets this field of the request to the API. */
static bool
sets_header(const char *text, const char *name)
{
	static const char directive[] = "proxy_set_header=";
	size_t len = strlen(name);

	if (strncmp(text, directive, sizeof directive - 1) != 0)
		return false;
	text += sizeof directive - 1;
	text += strspn(text, " \"'");
	return strncasecmp(text, name, len) == 0 && strchr(" \"'", text[len]) != NULL;
}

/* But those that are among the sets. */
static void
put_headers(FILE *out, int depth, const struct words *sets)
{
	static const char *const headers[][2] = {
		{"Connection", "\"\""},
		{"Host", "$http_host"},
		{"X-Forwarded-For", "$proxy_add_x_forwarded_for"},
		{"X-Forwarded-Proto", "$scheme"},
	};

	for (size_t i = 0; i < sizeof headers / sizeof *headers; i++) {
		bool is_set = false;

		for (size_t n = 0; sets != NULL && n < sets->count; n++)
			is_set = is_set || sets_header(sets->all[n], headers[i][0]);
		if (!is_set)
			(void)fprintf(out, "%*sproxy_set_header %s %s;\n", 4 * depth, "", headers[i][0],
			              headers[i][1]);
	}
}

static void
put_proxy(FILE *out, const struct serve *serve, const struct serve_upstream *upstream)
{
	/* Half an answer of HTTP/1.0 ends like a whole one. */
	(void)fputs("\n        proxy_http_version 1.1;\n", out);
	put_headers(out, 2, NULL);
	if (upstream->scheme[4] != 's')
		return;
	(void)fputs("        proxy_ssl_server_name on;\n"
	            "        proxy_ssl_verify on;\n"
	            "        proxy_ssl_verify_depth 4;\n",
	            out);
	put_directive(out, 2, "proxy_ssl_trusted_certificate", serve->upstream_ca);
	(void)fprintf(out, "        proxy_ssl_name \"%.*s\";\n", (int)strcspn(upstream->server, ":/"),
	              upstream->server);
}

static void
put_scope(FILE *out, const char *text)
{
	struct serve_scope scope;

	if (!serve_read_scope(text, &scope))
		return; /* it was read before */
	(void)fputs("            idempotency_scope ", out);
	if (scope.quoted)
		(void)fwrite(scope.expression, 1, scope.len, out);
	else
		put_quoted(out, scope.expression, scope.len);
	(void)fputs(scope.required ? " required;\n" : ";\n", out);
}

/* The path may have blanks in it: it ends before the first word of the form NAME=VALUE. */
static void
put_token(FILE *out, const char *text)
{
	const char *rest = text;

	for (; *rest != '\0'; rest++) {
		const char *word = rest + strspn(rest, " ");

		if (word > rest && word[strspn(word, "abcdefghijklmnopqrstuvwxyz")] == '=')
			break;
	}
	(void)fputs("            idempotency_token ", out);
	put_quoted(out, text, (size_t)(rest - text));
	for (rest += strspn(rest, " "); *rest != '\0'; rest += strspn(rest, " ")) {
		size_t len = strcspn(rest, " ");

		(void)fputc(' ', out);
		put_quoted(out, rest, len);
		rest += len;
	}
	(void)fputs(";\n", out);
}

static void
put_location(FILE *out, const struct serve *serve, const struct serve_upstream *upstream, const char *prefix,
             bool guarded)
{
	(void)fputs("\n        location ", out);
	put_quoted(out, prefix, strlen(prefix));
	(void)fputs(" {\n", out);
	if (guarded) {
		(void)fprintf(out, "            idempotency keys%s;\n",
		              strcmp(serve->observe, "on") == 0 ? " observe" : "");
		if (serve->token != NULL)
			put_token(out, serve->token);
		if (serve->scope != NULL)
			put_scope(out, serve->scope);
		put_sets(out, serve);
		/* nginx forgets the server's fields where a location has one of its own. */
		for (size_t i = 0; i < serve->sets.count; i++)
			if (strncmp(serve->sets.all[i], "proxy_set_header=", 17) == 0) {
				put_headers(out, 3, &serve->sets);
				break;
			}
	}
	/* A path of the upstream's comes before the request's, whatever the location. */
	(void)fprintf(out, "            proxy_pass %s://api%.*s%s;\n        }\n", upstream->scheme,
	              (int)upstream->path_len, upstream->path, upstream->path_len > 0 ? "$request_uri" : "");
}

/* All guards are the same, so that what is said of the first one is true of all. */
static void
put_policy(FILE *out, const struct serve *serve)
{
	if (serve->policy == NULL)
		return;
	(void)fputs("\n        location = ", out);
	put_quoted(out, serve->policy, strlen(serve->policy));
	(void)fputs(" {\n", out);
	put_directive(out, 3, "idempotency_policy", serve->guards.all[0]);
	(void)fputs("        }\n", out);
}

static void
put_server(FILE *out, const struct serve *serve, const struct serve_upstream *upstream)
{
	bool all = false;

	(void)fputs("    server {\n", out);
	put_listens(out, serve);
	(void)fputs("        client_max_body_size 64m;\n", out);
	/* nginx itself answers 400 to a field of more than 8k, and a token may have 16k. */
	if (serve_has_token(serve))
		(void)fputs("        large_client_header_buffers 4 32k;\n", out);
	put_proxy(out, serve, upstream);
	for (size_t i = 0; i < serve->guards.count; i++) {
		put_location(out, serve, upstream, serve->guards.all[i], true);
		all = all || strcmp(serve->guards.all[i], "/") == 0;
	}
	if (!all)
		put_location(out, serve, upstream, "/", false);
	put_policy(out, serve);
	(void)fputs("    }\n", out);
}

/* Away from the API's own addresses: its clients have no business here. */
static void
put_status(FILE *out, const struct serve *serve)
{
	if (serve->status == NULL)
		return;
	(void)fputs("\n    server {\n", out);
	put_directive(out, 2, "listen", serve->status);
	(void)fputs("        access_log off;\n\n"
	            "        location / {\n"
	            "            idempotency_status;\n"
	            "        }\n"
	            "    }\n",
	            out);
}

/* nginx takes the group that is called like the user, and nobody has none. */
static void
put_user(FILE *out, const char *name)
{
	const struct passwd *user = getpwnam(name);
	const struct group *group = user != NULL ? getgrgid(user->pw_gid) : NULL;

	(void)fputs("user ", out);
	put_quoted(out, name, strlen(name));
	if (group != NULL && strcmp(group->gr_name, name) != 0) {
		(void)fputc(' ', out);
		put_quoted(out, group->gr_name, strlen(group->gr_name));
	}
	(void)fputs(";\n", out);
}

static void
put_main(FILE *out, const struct serve *serve, const char *dir)
{
	static const char *const parts[] = {"client_body", "proxy", "fastcgi", "uwsgi", "scgi"};

	(void)fputs("# Made by \"idem serve\"; what its options say is here.  A start for a configuration of "
	            "one's own.\n\n",
	            out);
	put_directive(out, 0, "load_module", serve->module);
	if (serve->user != NULL)
		put_user(out, serve->user);
	(void)fprintf(out, "worker_processes %s;\n", serve->workers);
	/* What it cuts off is in doubt: by default a reload, or an end, waits for all requests. */
	if (serve->shutdown_timeout != NULL)
		(void)fprintf(out, "worker_shutdown_timeout %s;\n", serve->shutdown_timeout);
	/* A core dump would hold tokens, responses and keys. */
	(void)fputs("worker_rlimit_core 0;\n", out);
	(void)fputs("error_log stderr notice;\n", out);
	if (dir != NULL)
		(void)fprintf(out, "pid \"%s/nginx.pid\";\n", dir);
	(void)fputs("\nevents {\n    worker_connections 4096;\n}\n\nhttp {\n", out);
	for (size_t i = 0; dir != NULL && i < sizeof parts / sizeof *parts; i++)
		(void)fprintf(out, "    %s_temp_path \"%s/%s\";\n", parts[i], dir, parts[i]);
	(void)fputs("    server_tokens off;\n\n", out);
}

/* ---- all ---- */

bool
serve_write_config(const struct serve *serve, const char *dir, FILE *out)
{
	struct serve_upstream upstream;

	if (!read_upstreams(serve, &upstream))
		return false;
	put_main(out, serve, dir);
	put_log(out, serve);
	(void)fputs("\n    idempotency_store keys ", out);
	put_quoted(out, serve->store, strlen(serve->store));
	(void)fputs(";\n\n", out);
	put_upstreams(out, serve);
	put_server(out, serve, &upstream);
	put_status(out, serve);
	(void)fputs("}\n", out);
	return true;
}
