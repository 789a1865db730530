/* A daemon of libmicrohttpd in each of the modes that it has, with a handler behind the adapter. */
#ifndef IDEM_TEST_DAEMON_H
#define IDEM_TEST_DAEMON_H

#include <pthread.h>
#include <stdatomic.h>

#include <idem/idem.h>
#include <idem/microhttpd.h>

struct daemon {
	struct idem *idem;
	struct idem_mhd *mhd;
	struct MHD_Daemon *daemon;
	uint16_t port;
	bool external; /* a thread of ours polls */
	int wake;      /* an eventfd, or -1 */
	pthread_t poller;
	atomic_bool ends;
};

/*
 * mode: "threads" (one for each connection), "pool" (four, each serving many), "external" (we poll), "single"
 * (one for all), "select" (the same with select(2)), or "unready" (one for all, without suspension).
 * "poll", "external-select" and "external-epoll" name their way of polling.
 * settings: wake is filled in.  rules: or NULL.  port: 0 is a free one.  False: it does not start.
 */
bool daemon_start(struct daemon *daemon, const char *mode, uint16_t port, struct idem *idem,
                  struct idem_mhd_settings *settings, const struct idem_judge_rules *rules);
/* With what is under way.  False: something was left after ten seconds. */
bool daemon_stop(struct daemon *daemon);

/* For idem_mhd_set_trust() in daemon_start(), or -1. */
extern int daemon_trust;

/* For idem_mhd_set() there: names and values in turn, up to a NULL.  The name "route" adds a route. */
extern const char *daemon_settings[128];

#endif
