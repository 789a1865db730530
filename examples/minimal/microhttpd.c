/* The smallest service on the libmicrohttpd adapter: for 30 seconds, it takes one payment per key. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <idem/microhttpd.h>

/* An access handler of libmicrohttpd that answers through its last argument. */
static enum MHD_Result
pay(void *cls, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
    const char *data, size_t *len, void **request, struct idem_mhd_reply *reply)
{
	static char seen;
	static int payments;
	char answer[40];

	(void)cls, (void)connection, (void)url, (void)version, (void)data;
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
	(void)snprintf(answer, sizeof answer, "{\"payment\":%d}\n", ++payments);
	if (idem_mhd_header(reply, "Content-Type", "application/json") != MHD_YES)
		return MHD_NO;
	return idem_mhd_queue(reply, 201, answer, strlen(answer));
}

int
main(void)
{
	struct idem_mhd_settings settings;
	struct MHD_Daemon *daemon;
	struct idem_mhd *mhd;
	struct idem *idem;
	char why[512];

	if (idem_open("memory:", NULL, &idem, why, sizeof why) != IDEM_OK)
		return 1;
	idem_mhd_settings_init(&settings);
	settings.handler = pay;
	if (idem_mhd_new(idem, &settings, &mhd) != IDEM_OK ||
	    idem_mhd_set(mhd, "defaults", "0.5", why, sizeof why) != IDEM_OK)
		return 1;
	daemon = MHD_start_daemon(MHD_USE_AUTO_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL,
	                          idem_mhd_handle, mhd, MHD_OPTION_ARRAY, idem_mhd_options(mhd),
	                          MHD_OPTION_END);
	if (daemon == NULL)
		return 1;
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
