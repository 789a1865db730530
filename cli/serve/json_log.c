/*
 * Writes the format of the JSON log.
 *
 * The format uses the module's variables, because nginx's own can give invalid JSON: escape=json passes bytes
 * that are not UTF-8, and $status can be 000.
 *
 * On a pipe, lines from two workers can mix if they exceed PIPE_BUF (4096 bytes), so the members of type TEXT
 * are truncated in that case.  The rest of a line takes under 970 bytes.  If several TEXT members are long,
 * the member "uri" gets less room.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "serve/serve.h"

#define TEXTS_LEN 3120 /* the room for all TEXT members of a line, including "options" */
#define PIECE_LEN 600
/* nginx refuses a word of 4096 bytes. */
#define WORD_LEN 2000

static const struct member {
	const char *name, *variable;
	enum { ASCII, NUMBER, TEXT } type;
	int max_len; /* the limit for a TEXT member, if the log is a pipe */
} members[] = {
	{"time", "time_iso8601", ASCII, 0},
	{"client", "remote_addr", TEXT, 128},
	{"method", "request_method", TEXT, 64},
	{"uri", "request_uri", TEXT, 1920},
	{"status", "idem_serve_status", NUMBER, 0},
	{"bytes", "body_bytes_sent", NUMBER, 0},
	{"seconds", "request_time", NUMBER, 0},
	{"idempotency", "idempotency_result", ASCII, 0},
	{"attempt", "idempotency_attempt", ASCII, 0},
	{"traceparent", "http_traceparent", TEXT, 256},
	{"id", "idempotency_id", ASCII, 0},
	{"label", "idempotency_label", TEXT, 640},
	{"route", "idempotency_log_route", TEXT, 128},
	{"agent", "http_user_agent", TEXT, 256},
	{"mode", "idempotency_log_mode", ASCII, 0},
	{"code", "idempotency_log_code", ASCII, 0},
	{"cause", "idempotency_log_cause", ASCII, 0},
	{"caller", "idempotency_log_caller", ASCII, 0},
	{"auth", "idempotency_log_auth", ASCII, 0},
	{"credential", "idempotency_log_credential", ASCII, 0},
	{"key", "idempotency_log_key", ASCII, 0},
	{"digest", "idempotency_log_digest", ASCII, 0},
	{"secret_id", "idempotency_log_secret_id", ASCII, 0},
	{"request_id", "request_id", ASCII, 0},
	{"host", "idempotency_log_host", TEXT, 128},
	{"traits", "idempotency_log_traits", ASCII, 0},
	{"key_header", "idempotency_log_key_header", TEXT, 64},
	{"failure", "idempotency_log_failure", ASCII, 0},
	{"warnings", "idempotency_log_warnings", TEXT, 256},
	{"store", "idempotency_log_store", TEXT, 128},
	{"gateway", "hostname", TEXT, 64},
	{"x_request_id", "idem_serve_request_id", TEXT, 128},
	{0},
};

/*
 * Writes the directive that logs the gateway's options.  If the log is a pipe or a syslog socket, the options
 * are logged in pieces, because lines must be short there.
 */
static void
put_options(FILE *out, const char *description, mode_t output)
{
	(void)fprintf(out, "    idem_serve_options %d", S_ISFIFO(output) || S_ISSOCK(output) ? PIECE_LEN : 0);
	for (; *description != '\0'; description += strnlen(description, WORD_LEN))
		(void)fprintf(out, " \"%.*s\"", WORD_LEN, description);
	(void)fputs(";\n", out);
}

static void
put_other_texts(FILE *out, const struct member *text, bool has_options)
{
	(void)fprintf(out, " %d%s", TEXTS_LEN, has_options ? " $idem_serve_options" : "");
	for (const struct member *member = members; member->name != NULL; member++)
		if (member->type == TEXT && member != text)
			(void)fprintf(out, " $idem_serve_%s", member->name);
}

void
serve_put_json_format(FILE *out, const char *description, mode_t output)
{
	for (const struct member *member = members; member->name != NULL; member++) {
		if (member->type != TEXT)
			continue;
		(void)fprintf(out, "    idem_serve_json_text $idem_serve_%s $%s", member->name,
		              member->variable);
		if (S_ISFIFO(output))
			(void)fprintf(out, " %d", member->max_len);
		if (S_ISFIFO(output) && strcmp(member->name, "uri") == 0)
			put_other_texts(out, member, description != NULL);
		(void)fputs(";\n", out);
	}
	if (description != NULL)
		put_options(out, description, output);
	(void)fputs("    idem_serve_json_number $idem_serve_status $status;\n"
	            "    log_format requests escape=json\n",
	            out);
	for (const struct member *member = members; member->name != NULL; member++) {
		(void)fprintf(out, "        '%c\"%s\":", member == members ? '{' : ',', member->name);
		if (member->type == TEXT)
			(void)fprintf(out, "\"$idem_serve_%s\"'\n", member->name);
		else
			(void)fprintf(out, member->type == NUMBER ? "$%s'\n" : "\"$%s\"'\n",
			              member->variable);
	}
	if (description != NULL)
		(void)fprintf(out,
		              "        ',\"settings\":\"%016" PRIx64
		              "\",\"options\":\"$idem_serve_options\"'\n",
		              idem_bytes_mix(0, idem_bytes_of(description)));
	(void)fputs("        '}';\n", out);
}
