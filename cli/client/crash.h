/* What a command says if damaged files end it. */
#ifndef IDEM_CLI_CRASH_H
#define IDEM_CLI_CRASH_H

/*
 * LMDB trusts its file, and ends the process over a page that was overwritten.  From here on that file is
 * named then, with the cure, and the exit code is EXIT_STORE.  Of two files either may be the one.
 */
void crash_blame(const char *file);
/* They are closed. */
void crash_blame_nothing(void);

#endif
