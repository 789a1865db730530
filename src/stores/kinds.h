/* Describes the kinds of store.  Code that uses a store tests the traits of its kind, and not the name. */
#ifndef IDEM_STORES_KINDS_H
#define IDEM_STORES_KINDS_H

#include <idem/loop.h>
#include <idem/store.h>

#include "synonyms.h"
#include "uri.h"

/*
 * What the hosting program passes to a store besides the URI.  The members mean the same as in the stores'
 * public options.
 */
struct store_host {
	struct idem_loop *loop;
	uint64_t timeout_ms; /* applies if the URI has none; 0: the store's default */
	void (*report)(void *report_data, const char *sentence);
	void (*connected)(void *report_data, int change, bool again);
	void *report_data;
	void *region; /* for a kind with in_region: the shared memory, already formatted */
	size_t region_len;
};

struct store_usage {
	uint64_t used_bytes, limit_bytes; /* a limit of 0: there is none */
};

struct store_kind {
	const char *name; /* as in the status JSON, and in idem_store_ops */

	/* The syntax of the store's URI. */
	const char *const *schemes;         /* ends with NULL */
	size_t usual_schemes;               /* messages list only this many of the schemes */
	const struct uri_option *options;   /* besides the common ones */
	const struct uri_synonym *synonyms; /* other clients' URI options; used only if on_server is set */
	const char *uri_usage;              /* the forms of the URI, for messages */
	const char *option_cure;            /* a local store's message for a wrong option */
	bool has_default_server;            /* the address may be empty */

	/* The limits and the default of the option "size", if the kind has it. */
	size_t min_size, max_size, default_size;
	const char *min_size_text, *max_size_text;
	bool remembers_size; /* size=0 keeps the size of an existing store */

	uint64_t default_timeout_ms; /* 0: the hosting program chooses the timeout */

	/* Where the keys are.  Exactly one is true. */
	bool in_region;    /* in shared memory that the host provides */
	bool in_directory; /* in files of this machine */
	bool on_server;    /* on a server; such a store supports idem_store_observe() */

	bool may_evict;        /* the server may drop keys, and the URI accepts the option "evicting" */
	bool scans_key_by_key; /* a page of a scan costs an operation for each key */
	bool has_transactions; /* a backend can record a response in its own transaction */
	/* the name of the setting that limits the store's size; NULL if Idem knows of no limit */
	const char *limit_name;
	size_t payload_max;   /* of one cell */
	size_t reserve_pages; /* the most pages of its disk that it keeps for running requests */

	/*
	 * These return a library status, and may explain a failure in why.  Only open() and usage() are
	 * required.
	 */

	/*
	 * Checks the parts of the URI that idem_uri_parse() does not.  It creates nothing, and connects to
	 * nothing.
	 */
	int (*check)(const struct store_uri *uri, const struct store_host *host, char *why, size_t cap);
	/*
	 * Creates missing files, checks them, and leaves nothing open.  nginx requires this function if
	 * in_directory is set.
	 */
	int (*create)(const struct store_uri *uri, const struct store_host *host, char *why, size_t cap);
	int (*open)(const struct store_uri *uri, const struct store_host *host, struct idem_store **ret_store,
	            char *why, size_t cap);
	/* Tells how full the store is, without waiting.  Pass the store without its encryption wrapper. */
	int (*usage)(const struct store_uri *uri, struct idem_store *store, struct store_usage *ret_usage);
	/* Removes some expired cells, as idem_memory_expire() does.  NULL: the store does that by itself. */
	int (*expire)(struct idem_store *store, bool *ret_more);

	/*
	 * Tells whether the store is unsafe: its server would forget the keys at a restart, or its directory
	 * is remote.  May be NULL.
	 */
	bool (*is_unsafe)(const struct store_uri *uri, struct idem_store *store);

	/* Estimates the bytes that a record takes.  If NULL, the store's growth is measured instead. */
	size_t (*footprint)(size_t payload_bytes);
};

/* All kinds.  The list ends with a NULL name. */
extern const struct store_kind idem_kinds[];

/* Returns the kind that has the URI's scheme, or NULL. */
const struct store_kind *idem_kind_find(const char *uri);

#endif
