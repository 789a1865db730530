/* Finds a key by its label, if the command was given no scope and the empty scope does not have the key. */
#ifndef IDEM_CLI_FIND_KEY_H
#define IDEM_CLI_FIND_KEY_H

#include "runner/command.h"

/* For the --help of the commands that change a key. */
#define FIND_KEY_HELP                                                                                        \
	"Name the key's caller with --scope, or the command searches all callers. If several have KEY, it "  \
	"changes nothing. Even a single match may be the wrong caller's, so --yes confirms it only if KEY "  \
	"is a random UUID."

/*
 * What the command will do with the key.  A label does not show whose key it is, so changing a key needs more
 * proof than showing it.
 */
enum find_purpose {
	FIND_TO_SHOW,
	FIND_TO_ASK,    /* a person sees the key, and confirms the change */
	FIND_TO_CHANGE, /* with --yes */
};

/*
 * Searches for keys that have KEY in their label.  It does so only if no scope or id was given, and the empty
 * scope does not have KEY.
 *  - If exactly one matches, and it is safe to use for the purpose, sets context->id and returns EXIT_DONE.
 *  - If none matches, changes nothing and returns EXIT_DONE.
 *  - Otherwise lists the matches, each with a command that selects it, and returns EXIT_NO.
 */
int find_key_by_label(struct context *context, enum find_purpose purpose);

#endif
