/* The smallest service on the libmicrohttpd adapter: for 30 seconds, it takes one payment per key. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <idem/microhttpd.h>

static const char *const routes[] = {
	"POST,PATCH /*",              /* these need a key */
	"PUT,DELETE /* required=off", /* guarded if they have one */
	"POST /login off",
	"POST /upload off",
};

/* An access handler of libmicrohttpd that answers through its last argument. */
static enum MHD_Result
pay(void *cls, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
    const char *data, size_t *len, void **request, struct idem_mhd_reply *reply)
{
	static char seen;
	static int payments;
	char answer[40];

	(void)cls, (void)connection, (void)version, (void)data;
	if (*request == NULL) {
		*request = &seen;
		return MHD_YES;
	}
	if (*len > 0) {
		*len = 0; /* a real handler reads the body here */
		return MHD_YES;
	}
	if (strcmp(method, "POST") != 0)
		return idem_mhd_queue(reply, 405, NULL, 0);
	if (strcmp(url, "/login") == 0)
		return idem_mhd_queue(reply, 204, NULL, 0);
	if (strcmp(url, "/payments") != 0)
		return idem_mhd_queue(reply, 404, NULL, 0);
	(void)snprintf(answer, sizeof answer, "{\"payment\":%d}\n", ++payments);
	if (idem_mhd_header(reply, "Content-Type", "application/json") != MHD_YES)
		return MHD_NO;
	return idem_mhd_queue(reply, 201, answer, strlen(answer));
}

static void
fail(const char *why)
{
	(void)fprintf(stderr, "cannot start: %s\n", why);
	exit(1);
}

int
main(int argc, char **argv)
{
	const char *store = argc > 1 ? argv[1] : "memory:";
	const uint16_t port = 0; /* any that is free */
	struct idem_mhd_settings settings;
	struct MHD_Daemon *daemon;
	struct idem_mhd *mhd;
	struct idem *idem;
	char why[1024];
	int rc;

	if (idem_open(store, NULL, &idem, why, sizeof why) != IDEM_OK)
		fail(why);
	idem_mhd_settings_init(&settings);
	settings.handler = pay;
	settings.label = true; /* "idem list" shows each key's method and path */
	rc = idem_mhd_new(idem, &settings, &mhd);
	if (rc != IDEM_OK)
		fail(idem_strerror(rc));
	for (size_t i = 0; i < sizeof routes / sizeof *routes; i++)
		if (idem_mhd_route(mhd, routes[i], why, sizeof why) != IDEM_OK)
			fail(why);
	daemon = MHD_start_daemon(MHD_USE_AUTO_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG,
	                          port, NULL, NULL, idem_mhd_handle, mhd, MHD_OPTION_ARRAY,
	                          idem_mhd_options(mhd), MHD_OPTION_END);
	if (daemon == NULL)
		fail("the line above says why");
	printf("%u\n", (unsigned)MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_BIND_PORT)->port);
	(void)fflush(stdout);
	(void)sleep(30);
	if (idem_mhd_stop(mhd, 30000) > 0)
		return 1;
	MHD_stop_daemon(daemon);
	idem_mhd_free(mhd);
	idem_close(idem);
	return 0;
}
