/* The arguments that several commands share: which store, which key, which keys. */
#ifndef IDEM_CLI_ARGUMENTS_H
#define IDEM_CLI_ARGUMENTS_H

#include <argp.h>

#include "admin/name.h"
#include "client/filter.h"
#include "stores/uri.h"

#define DEFAULT_TIMEOUT_MS 5000

struct arguments {
	const char *uri;        /* as it was given */
	const char *config;     /* the gateway's file that has named the store, or NULL */
	struct store_uri store; /* zeroed if the URI was refused */
	struct uri_fault fault; /* why the URI was refused */
	uint64_t timeout_ms;
	struct idem_key_name key;       /* key.text is the argument KEY, or the last --part */
	const char *scope, *scope_file; /* NULL: not given */
	const char *key_space;          /* NULL: not given */
	struct idem_filter filter;
	unsigned filters_seen; /* a bit for each option */
	const char *repeated;  /* the name of a filter that was given twice, or NULL */
	bool uri_given, filter_given, is_id;
};

/* Groups of options, whose input is a zeroed struct arguments. */
extern const struct argp store_argp;          /* --store, --timeout */
extern const struct argp store_place_argp;    /* the same, and the argument STORE */
extern const struct argp key_argp;            /* the argument KEY, --scope, --id, and parts_argp */
extern const struct argp parts_argp;          /* --part, --nocase */
extern const struct argp filter_argp;         /* all filters */
extern const struct argp resolve_filter_argp; /* all but --scope and --prefix */

/* Tells whether the store's URI was accepted, and says on stderr why not. */
bool has_valid_store(const struct arguments *arguments);
/* Returns the store of the gateway that this file configures.  Exits if the file is invalid. */
const char *read_store_of(const char *config, const struct argp_state *state);
/* Reads --timeout. */
void take_timeout(const char *text, struct argp_state *state);
/*
 * Makes the key from the argument KEY, or from the --part options.  Returns false after printing the reason.
 */
bool named_key(const struct arguments *arguments, struct idem_key *ret_key);
/* Computes the id of KEY in its scope.  Returns false after printing the reason. */
bool key_id(const struct arguments *arguments, struct idem_id *ret_id);
/* Says that KEY is not in the store, and what may be the reason. */
void say_no_such_key(const struct arguments *arguments);

#endif
