/* The exit codes of all commands. */
#ifndef IDEM_CLI_EXIT_CODE_H
#define IDEM_CLI_EXIT_CODE_H

enum exit_code {
	EXIT_DONE = 0,
	EXIT_NO = 1,     /* a negative result, such as no such key, no confirmation, or damaged data */
	EXIT_USAGE = 2,  /* arguments that make no sense */
	EXIT_STORE = 3,  /* the store cannot be used; for idem check, the API cannot be used */
	EXIT_UNTOLD = 4, /* idem check: no rule failed, but one was inconclusive */
};

#endif
