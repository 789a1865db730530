/* A store, opened for one command: each step is made, and its answer awaited. */
#define _GNU_SOURCE /* memrchr() */
#include "session.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <idem/open.h>

#include "damage.h"
#include "progress.h"
#include "say.h"
#include "stores/encryption/keyring.h"
#include "stores/options.h"

/* Longer than a store needs to say that something takes too long. */
#define PATIENCE_MS 60000

static void
hear(void *data, const char *sentence)
{
	struct session *session = data;

	(void)snprintf(session->reason, sizeof session->reason, "%s", sentence);
}

/* ---- LMDB ---- */

/* Root acts as the one whose files these are: what it makes must be theirs. */
static bool
become_owner(const char *path)
{
	struct stat st;

	/* Of two stores, the first may have made us somebody who may not see the second. */
	if (seteuid(getuid()) == -1 || setegid(getgid()) == -1) {
		say("%s: cannot act as root again: %s", path, strerror(errno));
		return false;
	}
	if (stat(path, &st) == -1) {
		say("%s: %s: %s", path, strerror(errno),
		    errno == EACCES ? "run it as the user to whom the store belongs, or as root"
		                    : "there is no LMDB store; \"idem init\" makes one");
		return false;
	}
	if (geteuid() != 0 || st.st_uid == 0)
		return true;
	if (setegid(st.st_gid) == 0 && seteuid(st.st_uid) == 0)
		return true;
	say("%s: cannot act as its owner: %s", path, strerror(errno));
	return false;
}

/* Opening would make one where there is none. */
static bool
lmdb_is_there(const char *rest)
{
	char data[4200];

	(void)snprintf(data, sizeof data, "%.*s/data.mdb", (int)strcspn(rest, "?"), rest);
	if (!become_owner(data))
		return false;
	damage_expect(data);
	return true;
}

/* ---- any store ---- */

static bool
begins(const char *uri, const char *with)
{
	return strncmp(uri, with, strlen(with)) == 0;
}

/* False: it is said why not. */
static bool
can_be_looked_into(struct session *session, const struct idem_store_options *options)
{
	int rc;

	if (begins(session->uri, "memory:")) {
		say("memory: a memory store is inside its nginx, and nobody else can look into it");
		return false;
	}
	rc = idem_store_check(options, session->reason, sizeof session->reason);
	if (rc != IDEM_OK) {
		session_complain(session, rc);
		return false;
	}
	return !begins(session->uri, "lmdb:") || lmdb_is_there(session->uri + strlen("lmdb:"));
}

/* With the rights of the user who ran the command, even if an earlier store made us its owner. */
static bool
take_keyring(char *uri, struct idem_keyring **ret_keyring)
{
	char why[REASON_MAX];
	uid_t acting = geteuid();
	int rc;

	if (seteuid(getuid()) == -1) {
		say("cannot act as root again: %s", strerror(errno));
		return false;
	}
	rc = idem_take_keyring(uri, ret_keyring, why, sizeof why);
	if (rc != IDEM_OK)
		say("%s", why);
	if (seteuid(acting) == 0)
		return rc == IDEM_OK;
	say("cannot act as user %u again: %s", (unsigned)acting, strerror(errno));
	return false;
}

/* A copy of the URI without its key_file, which is read.  NULL: it is said why not. */
static char *
split_uri(const char *uri, struct idem_keyring **ret_keyring)
{
	char *rest = strdup(uri);

	if (rest == NULL)
		say("out of memory");
	else if (take_keyring(rest, ret_keyring))
		return rest;
	free(rest);
	return NULL;
}

bool
session_read_keyring(const char *uri, struct idem_keyring **ret_keyring)
{
	char *rest = split_uri(uri, ret_keyring);
	bool read = rest != NULL;

	free(rest);
	return read;
}

static bool
open_store(struct session *session, const char *uri, uint64_t timeout_ms)
{
	const struct idem_store_options options = {.uri = uri,
	                                           .loop = session->loop,
	                                           .timeout_ms = timeout_ms,
	                                           .report = hear,
	                                           .report_data = session};
	const struct idem_encryption_options encryption = {.keyring = session->keyring,
	                                                   .loop = session->loop};
	int rc;

	if (!can_be_looked_into(session, &options))
		return false;
	rc = idem_store_open(&options, &session->store, session->reason, sizeof session->reason);
	if (rc == IDEM_OK && session->keyring != NULL)
		rc = idem_store_encrypt(&session->store, &encryption);
	if (rc != IDEM_OK)
		session_complain(session, rc);
	return rc == IDEM_OK;
}

/* The key file is read first: the owner of an LMDB store may have no right to read it. */
static bool
open_on_loop(struct session *session, uint64_t timeout_ms)
{
	char *uri = split_uri(session->uri, &session->keyring);
	bool opened = uri != NULL && open_store(session, uri, timeout_ms);

	free(uri);
	if (!opened)
		session_close(session);
	return opened;
}

bool
session_open(struct session *session, const char *uri, uint64_t timeout_ms)
{
	*session = (struct session){.uri = uri};
	if (idem_poll_loop_new(&session->loop) != IDEM_OK) {
		say("out of memory");
		return false;
	}
	return open_on_loop(session, timeout_ms);
}

bool
session_open_beside(struct session *session, const struct session *host, const char *uri, uint64_t timeout_ms)
{
	*session = (struct session){.uri = uri, .loop = host->loop, .guest = true};
	return open_on_loop(session, timeout_ms);
}

void
session_close(struct session *session)
{
	idem_store_close(session->store);
	session->store = NULL;
	idem_keyring_free(session->keyring);
	session->keyring = NULL;
	damage_forget();
	if (!session->guest)
		idem_poll_loop_free(session->loop);
	session->loop = NULL;
}

/* Which store: its URI, without user, password and options. */
static void
say_where(const struct session *session, const char *what)
{
	const char *rest = strstr(session->uri, "://"), *at;
	size_t len;

	rest = rest != NULL ? rest + 3 : session->uri;
	len = strcspn(rest, "?");
	at = memrchr(rest, '@', len);
	say("%.*s%.*s: %s", (int)(rest - session->uri), session->uri,
	    (int)(at != NULL ? len - (size_t)(at + 1 - rest) : len), at != NULL ? at + 1 : rest, what);
}

void
session_complain(const struct session *session, int status)
{
	if (session->reason[0] != '\0')
		say("%s", session->reason);
	else
		say_where(session, idem_strerror(status));
}

bool
session_tell_encrypted(const struct session *session, const struct idem_cell *cell)
{
	const char *name = idem_payload_key_name(cell->payload);

	if (name == NULL)
		return false;
	if (session->keyring == NULL)
		say("its record is encrypted with key %.*s: add key_file=FILE to the store's URI",
		    IDEM_KEY_NAME_LEN, name);
	else if (idem_keyring_find(session->keyring, name) == NULL)
		say("its record is encrypted with key %.*s, which is not in key_file", IDEM_KEY_NAME_LEN,
		    name);
	else
		say("its record cannot be decrypted: it was changed or moved in the store");
	return true;
}

/* ---- one cell ---- */

static _Thread_local bool step_done;

static void
stepped(struct idem_io *io)
{
	(void)io;
	step_done = true;
}

static int
run(struct session *session, struct idem_io *io)
{
	io->done = stepped;
	step_done = false;
	if (session->store->ops->cas(session->store, io) == IDEM_PENDING &&
	    idem_poll_loop_run(session->loop, &step_done, PATIENCE_MS) != IDEM_OK) {
		session->store->ops->cancel(session->store, io);
		io->status = IDEM_E_INDOUBT;
	}
	return io->status;
}

/* A comparison that fails: no cell has this tag. */
void
session_prepare_look(const struct idem_id *id, const struct idem_fingerprint *fingerprint, struct idem_io *io)
{
	io->id = *id;
	io->want_payload = fingerprint != NULL;
	memset(io->expect.b, 0xff, sizeof io->expect.b);
	io->write.state = IDEM_ABSENT;
	if (fingerprint != NULL)
		io->write.fingerprint = *fingerprint;
}

static int
look(struct session *session, const struct idem_id *id, const struct idem_fingerprint *fingerprint,
     struct idem_io *io)
{
	*io = (struct idem_io){0};
	session_prepare_look(id, fingerprint, io);
	return run(session, io);
}

int
session_look(struct session *session, const struct idem_id *id, bool want_payload, struct idem_io *io)
{
	int rc = look(session, id, NULL, io);
	struct idem_fingerprint fingerprint = io->seen.fingerprint;

	/* A payload is shown only to who brings the fingerprint, and by now we know it. */
	if (rc != IDEM_OK || !want_payload || io->seen.state == IDEM_ABSENT)
		return rc;
	session_forget(session, io);
	return look(session, id, &fingerprint, io);
}

void
session_forget(struct session *session, struct idem_io *io)
{
	session->store->ops->release(session->store, io);
}

int
session_swap(struct session *session, const struct idem_id *id, const struct idem_cell *seen,
             struct idem_cell *write, bool *ret_applied)
{
	struct idem_io io = {.id = *id, .expect = seen->tag};
	int rc = idem_random(NULL, write->tag.b, sizeof write->tag.b);

	*ret_applied = false;
	if (rc != IDEM_OK)
		return rc;
	io.write = *write;
	rc = run(session, &io);
	*ret_applied = rc == IDEM_OK && io.applied;
	session_forget(session, &io);
	return rc;
}

/* ---- all cells ---- */

static void
found_one(struct idem_scan *scan, const struct idem_id *id, const struct idem_cell *cell)
{
	struct session_walk *walk =
		(struct session_walk *)(void *)((char *)scan - offsetof(struct session_walk, scan));

	walk->count++;
	if (!walk->enough)
		walk->enough = !walk->found(walk->data, id, cell);
}

/* Of more than these it is told how many they are. */
#define UNREADABLE_NAMED 20

static void
found_unreadable(struct idem_scan *scan, const struct idem_id *id, int status)
{
	struct session *session =
		((struct session_walk *)(void *)((char *)scan - offsetof(struct session_walk, scan)))
			->session;
	char text[IDEM_ID_TEXT_LEN];

	if (session->unreadable++ >= UNREADABLE_NAMED)
		return;
	idem_id_text(id, text);
	say("the key %s cannot be read: %s", text, idem_strerror(status));
}

static void
walked(struct idem_scan *scan)
{
	((struct session_walk *)(void *)((char *)scan - offsetof(struct session_walk, scan)))->done = true;
}

int
session_walk_on(struct session *session, struct session_walk *walk)
{
	walk->session = session;
	walk->scan.found = found_one;
	walk->scan.unreadable = found_unreadable;
	walk->scan.done = walked;
	walk->done = false;
	if (session->store->ops->scan(session->store, &walk->scan) == IDEM_PENDING &&
	    idem_poll_loop_run(session->loop, &walk->done, PATIENCE_MS) != IDEM_OK) {
		session->store->ops->scan_cancel(session->store, &walk->scan);
		return IDEM_E_UNAVAILABLE;
	}
	return walk->scan.status;
}

bool
session_tell_unreadable(const struct session *session)
{
	if (session->unreadable > 0)
		say("%" PRIu64 " keys cannot be read and were left out: see \"idem verify\"",
		    session->unreadable);
	return session->unreadable > 0;
}

bool
session_walk_is_over(const struct session_walk *walk)
{
	return walk->scan.end || walk->enough;
}

int
session_scan(struct session *session, const char *what,
             bool (*found)(void *data, const struct idem_id *id, const struct idem_cell *cell), void *data)
{
	struct session_walk walk = {.found = found, .data = data};
	struct progress progress;
	int rc;

	progress_begin(&progress, what, 0);
	do {
		rc = session_walk_on(session, &walk);
		if (what != NULL)
			progress_show(&progress, walk.count);
	} while (rc == IDEM_OK && !session_walk_is_over(&walk));
	progress_end(&progress);
	return rc;
}
