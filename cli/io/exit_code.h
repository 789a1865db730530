/* The exit codes of all commands. */
#ifndef IDEM_CLI_EXIT_CODE_H
#define IDEM_CLI_EXIT_CODE_H

enum exit_code {
	EXIT_DONE = 0,
	EXIT_NO = 1,     /* no such key, not agreed, not whole: the answer is no */
	EXIT_USAGE = 2,  /* arguments that make no sense */
	EXIT_STORE = 3,  /* the store cannot be used; for idem check, the API */
	EXIT_UNTOLD = 4, /* idem check: no rule failed, but one cannot be told */
};

#endif
