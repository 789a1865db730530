/*
 * A shop that had a login, uploads and files before it got Idem: shop MODE PORT STORE [NAME=VALUE ...].
 *
 * It logs "did PATH" for each piece of work, and then dies if the request has the header X-Crash.  It says
 * "ready" when it listens, and ends when its input does.
 */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "daemon.h"

static bool
has_header(struct MHD_Connection *connection, const char *name)
{
	return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name) != NULL;
}

/* Answers as the shop did without Idem. */
static enum MHD_Result
send_directly(struct MHD_Connection *connection, unsigned status, struct MHD_Response *response)
{
	enum MHD_Result result = MHD_queue_response(connection, status, response);

	MHD_destroy_response(response);
	return result;
}

static struct MHD_Response *
make_text(char *text)
{
	return MHD_create_response_from_buffer(strlen(text), text, MHD_RESPMEM_MUST_COPY);
}

static enum MHD_Result
send_own_program(struct MHD_Connection *connection)
{
	int file = open("/proc/self/exe", O_RDONLY);

	if (file < 0)
		return MHD_NO;
	return send_directly(connection, 200,
	                     MHD_create_response_from_fd((size_t)lseek(file, 0, SEEK_END), file));
}

static enum MHD_Result
work(struct MHD_Connection *connection, const char *url, size_t received, struct idem_mhd_reply *reply)
{
	static atomic_int number;
	char text[64];

	(void)fprintf(stderr, "did %s\n", url);
	if (has_header(connection, "X-Crash"))
		(void)raise(SIGKILL);
	(void)snprintf(text, sizeof text, "{\"number\":%d,\"bytes\":%zu}", ++number, received);
	if (strcmp(url, "/login") == 0 || strcmp(url, "/upload") == 0 ||
	    has_header(connection, "X-Unconverted"))
		return send_directly(connection, 200, make_text(text));
	return idem_mhd_queue(reply, 201, text, strlen(text));
}

static enum MHD_Result
handle(void *cls, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
       const char *data, size_t *len, void **request, struct idem_mhd_reply *reply)
{
	size_t *received = *request;

	(void)cls, (void)version, (void)data;
	if (received == NULL) {
		*request = calloc(1, sizeof *received);
		if (has_header(connection, "X-Banned"))
			return send_directly(connection, 403, make_text((char[]){"banned"}));
		return *request != NULL ? MHD_YES : MHD_NO;
	}
	if (*len > 0) {
		*received += *len;
		*len = 0;
		return MHD_YES;
	}
	return strcmp(method, "GET") == 0 ? send_own_program(connection)
	                                  : work(connection, url, *received, reply);
}

static void
forget(void *cls, struct MHD_Connection *connection, void **request, enum MHD_RequestTerminationCode code)
{
	(void)cls, (void)connection, (void)code;
	free(*request);
}

int
main(int argc, char **argv)
{
	const size_t settings_max = sizeof daemon_settings / sizeof *daemon_settings;
	struct idem_options options = {0};
	struct idem_mhd_settings settings;
	struct daemon daemon;
	struct idem *idem;
	size_t count = 0;
	char why[512] = "too few arguments", byte;

	for (int i = 4; i < argc; i++) {
		char *value = argv[i], *name = strsep(&value, "=");

		if (value == NULL || count + 2 >= settings_max)
			return 2;
		if (strcmp(name, "lease_ms") == 0) {
			options.lease_ms = strtoull(value, NULL, 10);
		} else {
			daemon_settings[count++] = name;
			daemon_settings[count++] = value;
		}
	}
	if (argc < 4 || idem_open(argv[3], &options, &idem, why, sizeof why) != IDEM_OK) {
		(void)fprintf(stderr, "%s\n", why);
		return 2;
	}
	idem_mhd_settings_init(&settings);
	settings.handler = handle;
	settings.completed = forget;
	settings.label = true;
	settings.wait_ms = 20000;
	if (!daemon_start(&daemon, argv[1], (uint16_t)atoi(argv[2]), idem, &settings, NULL))
		return 1;
	printf("ready\n");
	(void)fflush(stdout);
	while (read(STDIN_FILENO, &byte, 1) > 0)
		;
	return daemon_stop(&daemon) ? 0 : 1;
}
