/* The nginx configuration of a ready gateway: complete, and a start for one of one's own. */
#define _GNU_SOURCE /* strcasestr() */
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/text.h"
#include "serve/plan.h"
#include "serve/warnings.h"

static void
put_level(FILE *out, const struct plan *plan, enum level level)
{
	struct block block = plan_get_block(plan, level);

	plan_put(out, plan, &block);
}

static bool
is_set_in_http(const struct plan *plan, const char *name)
{
	struct block http = plan_get_block(plan, LEVEL_HTTP);

	return plan_find(&http, name) != NULL;
}

/* dir is NULL for a printed configuration, whose standard output will be another one, and which may be
 * edited. */
static void
put_log(FILE *out, const struct plan *plan, const char *dir)
{
	struct stat st;
	const char *file = plan->serve->log_file;
	int rc = file != NULL ? stat(file, &st) : fstat(STDOUT_FILENO, &st);
	mode_t output = rc == 0 ? st.st_mode : 0;

	if (plan->serve->log_secret_file != NULL)
		put_directive(out, 1, "idempotency_log_secret", plan->serve->log_secret_file);
	if (strcmp(plan->serve->log_format, "json") == 0)
		serve_put_json_format(out, dir != NULL ? plan->serve->description : NULL,
		                      dir != NULL && !is_set_in_http(plan, "access_log") ? output : 0);
	else if (strcmp(plan->serve->log_format, "short") == 0)
		(void)fputs("    log_format requests '$time_iso8601 $remote_addr \"$request\" $status "
		            "$body_bytes_sent '\n"
		            "        '${request_time}s $idempotency_result';\n",
		            out);
	else /* nginx's own escaping would turn a key in another script into hexadecimal bytes */
		(void)fputs("    idem_serve_log_text $idem_serve_line $request;\n"
		            "    idem_serve_log_text $idem_serve_result $idempotency_result;\n"
		            "    idem_serve_log_text $idem_serve_id $idempotency_id;\n"
		            "    idem_serve_log_text $idem_serve_label $idempotency_label;\n"
		            "    log_format requests escape=none\n"
		            "        '$time_iso8601 $remote_addr \"$idem_serve_line\" $status "
		            "$body_bytes_sent '\n"
		            "        '${request_time}s $idem_serve_result id=$idem_serve_id "
		            "\"$idem_serve_label\"';\n",
		            out);
	if (file != NULL) {
		(void)fputs("    access_log ", out);
		put_quoted(out, file, strlen(file));
		(void)fputs(" requests;\n", out);
	}
	if (file != NULL || is_set_in_http(plan, "access_log"))
		return;
	/* nginx opens what it writes to, and a socket, as systemd's journal is one, cannot be opened. */
	if (S_ISSOCK(output))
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
		(void)fprintf(out, "%s%s;\n", serve->tls_cert != NULL ? " ssl" : "",
		              serve->http2_form == HTTP2_PARAMETER ? " http2" : "");
	}
	if (serve->http2_form == HTTP2_DIRECTIVE)
		(void)fputs("        http2 on;\n", out);
	if (serve->tls_cert != NULL) {
		put_directive(out, 2, "ssl_certificate", serve->tls_cert);
		put_directive(out, 2, "ssl_certificate_key", serve->tls_key);
	}
}

/* The module drops a header such as X_User, if a backend could take it for an X-User that is set here. */
static void
put_reserved_headers(FILE *out, const struct plan *plan)
{
	(void)fputs("    idem_serve_headers", out);
	for (size_t i = 0; i < plan->count; i++) {
		size_t len;
		const char *header = serve_first_argument(&plan->all[i], &len);

		if (strstr(plan->all[i].name, "_set_header") != NULL) {
			(void)fputc(' ', out);
			put_quoted(out, header, len);
		}
	}
	(void)fputs(";\n", out);
}

/* Tests the text of each "set" and each "route". */
static bool
has_setting(const struct serve *serve, bool (*is_wanted)(const char *text))
{
	for (size_t i = 0; i < serve->sets.count; i++)
		if (is_wanted(serve->sets.all[i]))
			return true;
	for (size_t i = 0; i < serve->routes.count; i++)
		if (is_wanted(serve->routes.all[i]))
			return true;
	return false;
}

static bool
names_cors_header(const char *text)
{
	return strcasestr(text, "Access-Control-") != NULL;
}

/* A nested "include" counts, because its file is not searched. */
static bool
may_set_cors(const char *word)
{
	return names_cors_header(word) || strcmp(word, "include") == 0;
}

/* The module leaves CORS to an operator who sets its headers, because browsers refuse a second origin. */
static void
put_cors(FILE *out, const struct plan *plan)
{
	const struct serve *serve = plan->serve;

	if ((serve->cors != NULL && strcmp(serve->cors, "off") == 0) ||
	    has_setting(serve, names_cors_header) || plan_includes_word(plan, may_set_cors))
		return;
	(void)fputs("    idem_serve_cors on;\n", out);
}

static bool
turns_on(const char *text, const char *name)
{
	const char *found = strstr(text, name);

	return found != nullptr && strncmp(found + strlen(name), "=off", strlen("=off")) != 0;
}

/* Tells whether this text of the operator asks for buffered request bodies, or may need them. */
static bool
needs_whole_bodies(const char *text)
{
	static const char *const names[] = {"mirror=", "request_body", "_set_body"};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (strstr(text, names[i]) != nullptr)
			return true;
	return turns_on(text, "_request_buffering") || turns_on(text, "_next_upstream");
}

/* A nested "include" counts, because its file is not searched. */
static bool
may_need_whole_bodies(const char *word)
{
	return needs_whole_bodies(word) || strcmp(word, "mirror") == 0 || strcmp(word, "include") == 0;
}

static bool
names_read_timeout(const char *word)
{
	return strstr(word, "_read_timeout") != nullptr;
}

static void
put_streaming(FILE *out, const struct plan *plan)
{
	if (!has_setting(plan->serve, needs_whole_bodies) && !plan_includes_word(plan, may_need_whole_bodies))
		(void)fputs("    idem_serve_stream_uploads on;\n", out);
	if (!plan_includes_word(plan, names_read_timeout))
		(void)fputs("    idem_serve_keep_streams on;\n", out);
}

static void
put_upstream_tls(FILE *out, const struct plan *plan)
{
	char name[40];

	if (!plan->upstream.tls)
		return;
	(void)snprintf(name, sizeof name, "%s_ssl_trusted_certificate", plan->module);
	put_directive(out, 1, name, plan->serve->upstream_ca);
	serve_put_tls_name(out, plan->serve, plan->module);
}

/* Without "idem serve", nginx resolves the names itself, once. */
static void
put_upstream(FILE *out, const struct plan *plan, const char *dir)
{
	const struct words *urls = &plan->serve->upstreams;
	bool followed = dir != NULL && serve_is_followed(plan->serve);

	(void)fputs(followed ? "\n    upstream api {\n        idem_serve_follow" : "\n    upstream api {\n",
	            out);
	for (size_t i = 0; i < urls->count; i++) {
		struct serve_server server = serve_server_of(urls->all[i]);

		(void)fprintf(out, followed ? " %s" : "        server %s;\n", server.text);
	}
	(void)fputs(followed ? ";\n" : "", out);
	put_level(out, plan, LEVEL_UPSTREAM);
	(void)fputs("    }\n", out);
}

static bool
put_server(FILE *out, const struct plan *plan)
{
	(void)fputs("\n    server {\n", out);
	put_listens(out, plan->serve);
	put_level(out, plan, LEVEL_SERVER);
	if (!plan_put_routes(out, plan))
		return false;
	(void)fputs("    }\n", out);
	return true;
}

/* The status page and the admin API are not guarded, but they have warnings too. */
static void
put_page_settings(FILE *out, const struct plan *plan, enum level level)
{
	const char *silenced = serve_find_set(plan->serve, "idempotency_silence");

	put_level(out, plan, level);
	if (silenced != NULL)
		(void)fprintf(out, "        idempotency_silence %s;\n", silenced);
}

/* Away from the API's own addresses: its clients have no business here. */
static void
put_status(FILE *out, const struct plan *plan)
{
	if (plan->serve->status == NULL)
		return;
	(void)fputs("\n    server {\n", out);
	put_directive(out, 2, "listen", plan->serve->status);
	put_page_settings(out, plan, LEVEL_STATUS);
	(void)fputs("\n"
	            "        location = /healthz {\n"
	            "            return 200 \"alive\\n\";\n"
	            "        }\n\n"
	            "        location = /readyz {\n"
	            "            idem_serve_ready;\n"
	            "        }\n\n"
	            "        location / {\n"
	            "            idempotency_status;\n"
	            "        }\n"
	            "    }\n",
	            out);
}

static bool
put_admin(FILE *out, const struct plan *plan)
{
	char *parameter = NULL;

	if (plan->serve->admin == NULL)
		return true;
	if (!set_text(&parameter, "token_file=%s", plan->serve->admin_token_file))
		return false;
	(void)fputs("\n    server {\n", out);
	(void)fputs("        listen ", out);
	put_quoted(out, plan->serve->admin, strlen(plan->serve->admin));
	(void)fputs(plan->serve->admin_tls != NULL ? " ssl;\n" : ";\n", out);
	if (plan->serve->admin_tls != NULL) {
		put_directive(out, 2, "ssl_certificate", plan->serve->admin_tls);
		put_directive(out, 2, "ssl_certificate_key", plan->serve->admin_tls_key);
	}
	put_page_settings(out, plan, LEVEL_ADMIN);
	(void)fputs("\n        location / {\n", out);
	put_directive(out, 3, "idempotency_admin keys", parameter);
	(void)fputs("        }\n    }\n", out);
	free(parameter);
	return true;
}

/* For "idem health".  The rules of http{} are for the API's clients. */
static void
put_health(FILE *out, const char *dir)
{
	char address[sizeof "unix:" + 107]; /* the path of a socket is no longer */

	if (dir == NULL ||
	    snprintf(address, sizeof address, "unix:%s/" HEALTH_SOCKET, dir) >= (int)sizeof address)
		return;
	(void)fputs("\n    server {\n", out);
	put_directive(out, 2, "listen", address);
	(void)fputs("        access_log off;\n"
	            "        allow all;\n"
	            "        satisfy any;\n"
	            "        location / { idem_serve_ready; }\n"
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
put_main(FILE *out, const struct plan *plan, const char *dir)
{
	const struct serve *serve = plan->serve;

	(void)fputs("# Generated by \"idem serve\" from its options. You can base your own configuration on "
	            "it.\n",
	            out);
	if (dir == NULL)
		serve_put_warning_comments(out, serve);
	(void)fputc('\n', out);
	put_directive(out, 0, "load_module", serve->module);
	if (serve->user != NULL)
		put_user(out, serve->user);
	put_level(out, plan, LEVEL_MAIN);
	if (dir != NULL)
		(void)fprintf(out, "pid \"%s/nginx.pid\";\n", dir);
	(void)fputs("\nevents {\n", out);
	put_level(out, plan, LEVEL_EVENTS);
	(void)fputs("}\n\n", out);
}

static void
put_directory(FILE *out, const struct plan *plan, const char *dir)
{
	static const char *const names[] = {"client_body_temp_path", "proxy_temp_path", "fastcgi_temp_path",
	                                    "uwsgi_temp_path", "scgi_temp_path"};
	const char *timeout = plan->serve->unguarded_shutdown_timeout;
	uint64_t timeout_ms;

	if (dir == NULL)
		return;
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (!is_set_in_http(plan, names[i]))
			(void)fprintf(out, "    %s \"%s/%.*s\";\n", names[i], dir,
			              (int)(strlen(names[i]) - strlen("_temp_path")), names[i]);
	(void)fprintf(out, "    idem_serve_state \"%s\" " STATE_FILE ";\n", dir);
	if (timeout != NULL && idem_read_time(timeout, &timeout_ms))
		(void)fprintf(out, "    idem_serve_unguarded_timeout %" PRIu64 "ms;\n", timeout_ms);
}

/* In the order that nginx needs: log formats and stores before their use, hash sizes before the maps. */
static bool
put_all(FILE *out, const struct plan *plan, const char *dir)
{
	put_main(out, plan, dir);
	if (dir == NULL && !serve_put_jwks_comments(out, plan->serve))
		return false;
	(void)fputs("http {\n", out);
	put_directory(out, plan, dir);
	if (dir != NULL)
		serve_put_warnings(out, plan->serve);
	put_log(out, plan, dir);
	(void)fputs("\n    idempotency_store keys ", out);
	put_quoted(out, plan->serve->store, strlen(plan->serve->store));
	(void)fputs(";\n\n", out);
	put_level(out, plan, LEVEL_HTTP);
	put_reserved_headers(out, plan);
	put_cors(out, plan);
	put_streaming(out, plan);
	put_upstream_tls(out, plan);
	plan_put_maps(out, plan);
	put_upstream(out, plan, dir);
	if (!put_server(out, plan) || !put_admin(out, plan))
		return false;
	put_status(out, plan);
	put_health(out, dir);
	(void)fputs("}\n", out);
	return true;
}

bool
serve_write_config(const struct serve *serve, const char *dir, FILE *out)
{
	struct plan plan;
	bool good = plan_make(&plan, serve) && put_all(out, &plan, dir);

	plan_free(&plan);
	return good;
}
