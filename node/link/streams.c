/*
 * Lets Debian's static LMDB and jansson be linked into a shared object.  They were compiled for programs, and
 * expect stdin and stderr inside the file that they become part of.  The linker's --wrap gives them these
 * copies.
 */
#include <stdio.h>

extern FILE *__real_stdin, *__real_stderr;
FILE *__wrap_stdin, *__wrap_stderr;

__attribute__((constructor)) static void
copy_streams(void)
{
	__wrap_stdin = __real_stdin;
	__wrap_stderr = __real_stderr;
}
