/* A store, opened for one command: each step is made, and its answer awaited. */
#ifndef IDEM_CLI_CLIENT_H
#define IDEM_CLI_CLIENT_H

#include <idem/idem.h>

#include "admin/listing.h"
#include "admin/resolve.h"
#include "io/exit_code.h"
#include "stores/open.h"

#define REASON_MAX 512
/* Longer than a store needs to report a timeout. */
#define PATIENCE_MS 60000

/* Parses a URI, which the caller then frees.  Says on stderr why it returns false. */
bool client_read_uri(const char *text, struct store_uri *ret_uri);
/* Says on stderr why a URI was refused. */
void client_explain(const struct uri_fault *fault);
/* Tells whether the store is of the named kind.  It is for what only one kind can do. */
bool store_is(const struct store_uri *uri, const char *kind);

struct client {
	const struct store_uri *uri;
	struct idem_loop *loop;
	struct idem_store *store;
	struct idem_keyring *keyring; /* of the URI's key_file, or NULL */
	bool guest;                   /* the loop is another one's */
	char reason[REASON_MAX];      /* the last that the store had to say */
	uint64_t unreadable;          /* cells that a scan found and nobody can read: it is said which */
	bool scans_pins;              /* client_scan() shows them: engine/pin.h */
	bool skips_pins;              /* client_scan() need not read pins, even to count unreadable ones */
	bool scans_labels;            /* scans also decrypt the labels of finished keys */
	/* Optional.  client_scan() may skip the cells that it excludes. */
	const struct idem_filter *scan_filter;
};

/* The URI must outlive the client, and its timeout comes first.  False: said on stderr why not. */
bool client_open(struct client *client, const struct store_uri *uri, uint64_t timeout_ms);
/* On the loop of another one, which is closed after it. */
bool client_open_beside(struct client *client, const struct client *host, const struct store_uri *uri,
                        uint64_t timeout_ms);
void client_close(struct client *client);

/* Opening an LMDB store makes root act as its owner.  This undoes that.  False: said on stderr why not. */
bool client_restore_user(void);

/* Reads the key_file of a URI; *ret_keyring is left as it is if there is none.  False: said on stderr why
 * not. */
bool client_read_keyring(const struct store_uri *uri, struct idem_keyring **ret_keyring);

/* Performs a compare-and-swap, which ends with client_forget().  Returns its status. */
int client_run(struct client *client, struct idem_io *io);

/*
 * What is in a cell.  want_payload: also its record, which ends with client_forget().  IDEM_OK, also if
 * there is none (state IDEM_ABSENT), or what went wrong.
 */
int client_look(struct client *client, const struct idem_id *id, bool want_payload, struct idem_io *io);
void client_forget(struct client *client, struct idem_io *io);

/* Writes the cell, if it is as it was seen.  *ret_applied: it was.  write->tag is ignored. */
int client_swap(struct client *client, const struct idem_id *id, const struct idem_cell *seen,
                const struct idem_cell *write, bool *ret_applied);

/* Each cell; until found() says false.  what: "counted", for who waits for the end of it; NULL: it shows by
 * itself how far it is. */
int client_scan(struct client *client, const char *what,
                bool (*found)(void *data, const struct idem_id *id, const struct idem_cell *cell),
                void *data);

/* The same, page by page: zeroed but for the first two, until it is over. */
struct client_walk {
	bool (*found)(void *data, const struct idem_id *id, const struct idem_cell *cell);
	void *data;
	struct idem_listing listing;
	struct client *client;
	uint64_t count; /* of cells, so far */
	bool enough, done;
};

/* The next page: IDEM_OK, or what went wrong; then it may be tried again. */
int client_walk_on(struct client *client, struct client_walk *walk);
bool client_walk_is_over(const struct client_walk *walk);

/* Says on stderr how many cells nobody could read.  False: there are none. */
bool client_tell_unreadable(const struct client *client);

/* Says on stderr why the payload of a cell is still encrypted.  False: it is not. */
bool client_tell_encrypted(const struct client *client, const struct idem_cell *cell);

/* Says on stderr what a status means for this store.  Returns EXIT_STORE. */
int client_complain(const struct client *client, int status);

#endif
