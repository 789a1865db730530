/*
 * The defaults of every host, at every level.  settings.def and defaults.c have the tables.
 *
 * Any thread may call these functions, and the texts that they return are static.
 */
#ifndef IDEM_HTTP_DEFAULTS_H
#define IDEM_HTTP_DEFAULTS_H

#include <idem/types.h>

/* Each host is one bit, so that a row can name several. */
enum idem_host {
	IDEM_HOST_MODULE = 1,
	IDEM_HOST_SERVE = 2,
	IDEM_HOST_ADAPTER = 4,
	IDEM_HOST_NODE = 8,
	IDEM_HOST_JOB = 16, /* Node's once() */

	/* A gateway that was configured through idem.conf.  This value only selects the wording of advice. */
	IDEM_HOST_FILE = 32,

	IDEM_HOSTS_GATEWAY = IDEM_HOST_MODULE | IDEM_HOST_SERVE,
	IDEM_HOSTS_NODE = IDEM_HOST_NODE | IDEM_HOST_JOB,
	IDEM_HOSTS_EMBEDDED = IDEM_HOST_ADAPTER | IDEM_HOSTS_NODE,
	IDEM_HOSTS_ALL = IDEM_HOSTS_GATEWAY | IDEM_HOSTS_EMBEDDED,
	IDEM_HOSTS_HTTP = IDEM_HOSTS_ALL & ~IDEM_HOST_JOB,
};

/* A level includes those before it. */
enum idem_level {
	IDEM_LEVEL_OFF,
	IDEM_LEVEL_0_4,
	IDEM_LEVEL_0_5,
};

#define IDEM_LEVEL_NAMES "off", "0.4", "0.5"
#define IDEM_NEWEST_LEVEL "0.5"
#define IDEM_LEVEL_LIST "0.4, 0.5" /* for messages */

/* Indexed by enum idem_level.  The list ends with NULL. */
extern const char *const idem_level_names[];

struct idem_default {
	enum idem_level level;
	unsigned hosts;
	const char *name;   /* a directive without "idempotency_", or a row of settings.def */
	const char *value;  /* words with one space between them */
	const char *reason; /* why the level sets this value; "idem defaults" prints it */
};

/* The list ends with a NULL name. */
extern const struct idem_default idem_defaults[];

/* Reads "off" or the name of a level.  False: it is neither. */
bool idem_level_parse(const char *text, enum idem_level *ret_level) IDEM_MUST_CHECK;

/* Returns the default of a setting, or NULL if the host has none. */
const char *idem_default_find(enum idem_host host, enum idem_level level, const char *name);

/*
 * Tells from the environment whether the process runs under Kubernetes.  There, the setting local_store can
 * forbid a memory store.
 */
bool idem_runs_in_kubernetes(void);

#endif
