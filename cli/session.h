/* A store, opened for one command: each step is made, and its answer awaited. */
#ifndef IDEM_CLI_SESSION_H
#define IDEM_CLI_SESSION_H

#include <idem/idem.h>

#define REASON_MAX 512

struct session {
	const char *uri;
	struct idem_loop *loop;
	struct idem_store *store;
	struct idem_keyring *keyring; /* of the URI's key_file, or NULL */
	bool guest;                   /* the loop is another one's */
	char reason[REASON_MAX];      /* the last that the store had to say */
	uint64_t unreadable;          /* cells that a scan found and nobody can read: it is said which */
};

/* False: said on stderr why not. */
bool session_open(struct session *session, const char *uri, uint64_t timeout_ms);
/* On the loop of another one, which is closed after it. */
bool session_open_beside(struct session *session, const struct session *host, const char *uri,
                         uint64_t timeout_ms);
void session_close(struct session *session);

/* Reads the key_file of a URI; *ret_keyring is left as it is if there is none.  False: said on stderr why
 * not. */
bool session_read_keyring(const char *uri, struct idem_keyring **ret_keyring);

/*
 * What is in a cell.  want_payload: also its record, which ends with session_forget().  IDEM_OK, also if
 * there is none (state IDEM_ABSENT), or what went wrong.
 */
int session_look(struct session *session, const struct idem_id *id, bool want_payload, struct idem_io *io);
/* Writes such a look into *io, which is zeroed; fingerprint: that of the cell, for its record, or NULL. */
void session_prepare_look(const struct idem_id *id, const struct idem_fingerprint *fingerprint,
                          struct idem_io *io);
void session_forget(struct session *session, struct idem_io *io);

/* Writes the cell, if it is as it was seen.  *ret_applied: it was.  write->tag is made here. */
int session_swap(struct session *session, const struct idem_id *id, const struct idem_cell *seen,
                 struct idem_cell *write, bool *ret_applied);

/* Each cell; until found() says false.  what: "counted", for who waits for the end of it; NULL: it shows by
 * itself how far it is. */
int session_scan(struct session *session, const char *what,
                 bool (*found)(void *data, const struct idem_id *id, const struct idem_cell *cell),
                 void *data);

/* The same, page by page: zeroed but for the first two, until it is over. */
struct session_walk {
	bool (*found)(void *data, const struct idem_id *id, const struct idem_cell *cell);
	void *data;
	struct idem_scan scan;
	struct session *session;
	uint64_t count; /* of cells, so far */
	bool enough, done;
};

/* The next page: IDEM_OK, or what went wrong; then it may be tried again. */
int session_walk_on(struct session *session, struct session_walk *walk);
bool session_walk_is_over(const struct session_walk *walk);

/* Says on stderr how many cells nobody could read.  False: there are none. */
bool session_tell_unreadable(const struct session *session);

/* Says on stderr why the payload of a cell is still encrypted.  False: it is not. */
bool session_tell_encrypted(const struct session *session, const struct idem_cell *cell);

/* Says on stderr what a status means for this store. */
void session_complain(const struct session *session, int status);

#endif
