/* A daemon of libmicrohttpd in each of the modes that it has, with a handler behind the adapter. */
#include "daemon.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/select.h>
#include <unistd.h>

static void
ring(void *cls)
{
	static const uint64_t once = 1;
	const struct daemon *daemon = cls;

	if (write(daemon->wake, &once, sizeof once) < 0)
		(void)daemon; /* it is full, and so it is rung */
}

static void
poll_once(struct daemon *daemon)
{
	fd_set in, out, bad;
	uint64_t times;
	MHD_socket last = daemon->wake;
	MHD_UNSIGNED_LONG_LONG ms;
	struct timeval at_most = {.tv_sec = 3600};

	FD_ZERO(&in);
	FD_ZERO(&out);
	FD_ZERO(&bad);
	FD_SET(daemon->wake, &in);
	if (MHD_get_fdset(daemon->daemon, &in, &out, &bad, &last) != MHD_YES)
		return;
	if (MHD_get_timeout(daemon->daemon, &ms) == MHD_YES)
		at_most = (struct timeval){.tv_sec = (time_t)(ms / 1000),
		                           .tv_usec = (suseconds_t)(ms % 1000) * 1000};
	if (select(last + 1, &in, &out, &bad, &at_most) < 0)
		return;
	if (FD_ISSET(daemon->wake, &in) && read(daemon->wake, &times, sizeof times) < 0)
		return;
	(void)MHD_run(daemon->daemon);
}

static void *
poll_all(void *data)
{
	struct daemon *daemon = data;

	while (!atomic_load(&daemon->ends))
		poll_once(daemon);
	return NULL;
}

static unsigned
flags_of(const char *mode)
{
	if (strcmp(mode, "threads") == 0)
		return MHD_USE_THREAD_PER_CONNECTION | MHD_USE_INTERNAL_POLLING_THREAD;
	if (strcmp(mode, "pool") == 0 || strcmp(mode, "single") == 0)
		return MHD_USE_AUTO_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME;
	if (strcmp(mode, "select") == 0)
		return MHD_USE_INTERNAL_POLLING_THREAD | MHD_ALLOW_SUSPEND_RESUME;
	if (strcmp(mode, "poll") == 0)
		return MHD_USE_POLL_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME;
	if (strcmp(mode, "external-select") == 0)
		return MHD_ALLOW_SUSPEND_RESUME;
	if (strcmp(mode, "external-epoll") == 0)
		return MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME;
	/* With select(2), libmicrohttpd 1.0 loses resumed connections: see idem/microhttpd.h. */
	if (strcmp(mode, "external") == 0)
		return MHD_ALLOW_SUSPEND_RESUME | (MHD_VERSION >= 0x01000000 ? MHD_USE_AUTO : 0);
	return MHD_USE_AUTO_INTERNAL_THREAD;
}

int daemon_trust = -1;
const char *daemon_settings[128];

static bool
apply_settings(struct idem_mhd *mhd)
{
	char why[1024];

	for (const char **each = daemon_settings; *each != NULL; each += 2) {
		int rc = strcmp(each[0], "route") == 0 ? idem_mhd_route(mhd, each[1], why, sizeof why)
		                                       : idem_mhd_set(mhd, each[0], each[1], why, sizeof why);

		if (rc != IDEM_OK) {
			(void)fprintf(stderr, "%s\n", why);
			return false;
		}
	}
	return true;
}

bool
daemon_start(struct daemon *daemon, const char *mode, uint16_t port, struct idem *idem,
             struct idem_mhd_settings *settings, const struct idem_judge_rules *rules)
{
	const struct sockaddr_in address = {
		.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const union MHD_DaemonInfo *info;
	/* the size of the pool comes last, and is left out by the end of the list */
	struct MHD_OptionItem pool[2] = {{MHD_OPTION_END, 0, NULL}, {MHD_OPTION_END, 0, NULL}};

	*daemon = (struct daemon){.idem = idem, .wake = -1, .external = strstr(mode, "external") != NULL};
	if (strcmp(mode, "pool") == 0)
		pool[0] = (struct MHD_OptionItem){MHD_OPTION_THREAD_POOL_SIZE, 4, NULL};
	if (daemon->external) {
		daemon->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
		settings->wake = ring;
		settings->wake_cls = daemon;
	}
	if (idem_mhd_new(idem, settings, &daemon->mhd) != IDEM_OK || !apply_settings(daemon->mhd))
		return false;
	if (rules != NULL)
		idem_mhd_set_rules(daemon->mhd, rules);
	if (daemon_trust >= 0 && idem_mhd_set_trust(daemon->mhd, (enum idem_trust)daemon_trust) != IDEM_OK)
		return false;
	daemon->daemon = MHD_start_daemon(flags_of(mode), 0, NULL, NULL, idem_mhd_handle, daemon->mhd,
	                                  MHD_OPTION_SOCK_ADDR, &address, MHD_OPTION_ARRAY,
	                                  idem_mhd_options(daemon->mhd), MHD_OPTION_ARRAY, pool,
	                                  MHD_OPTION_CONNECTION_LIMIT, 400U, MHD_OPTION_END);
	if (daemon->daemon == NULL)
		return false;
	info = MHD_get_daemon_info(daemon->daemon, MHD_DAEMON_INFO_BIND_PORT);
	daemon->port = info != NULL ? info->port : 0;
	return !daemon->external || pthread_create(&daemon->poller, NULL, poll_all, daemon) == 0;
}

bool
daemon_stop(struct daemon *daemon)
{
	bool all = idem_mhd_stop(daemon->mhd, 10000) == 0;

	if (daemon->external) {
		atomic_store(&daemon->ends, true);
		ring(daemon);
		(void)pthread_join(daemon->poller, NULL);
	}
	if (!all)
		return false; /* libmicrohttpd would end the process */
	MHD_stop_daemon(daemon->daemon);
	idem_mhd_free(daemon->mhd);
	idem_close(daemon->idem);
	if (daemon->wake >= 0)
		(void)close(daemon->wake);
	return true;
}
