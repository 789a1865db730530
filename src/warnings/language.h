/* The languages that have a package, and how each spells what Idem tells its programmers. */
#ifndef IDEM_WARNINGS_LANGUAGE_H
#define IDEM_WARNINGS_LANGUAGE_H

#include <idem/types.h>

enum idem_language {
	IDEM_LANGUAGE_NODE,
	IDEM_LANGUAGE_PYTHON,
	IDEM_LANGUAGE_GO,
	IDEM_LANGUAGE_COUNT,
};

struct idem_language_row {
	bool has_camel_case; /* in the names of its options */

	/* The words that appear when the language formats a missing value as a string. */
	const char *missing_words[3]; /* the list ends with NULL */
	/*
	 * a word for a missing value that counts only between separators such as ":", and so not in
	 * "dev-null"; may be NULL
	 */
	const char *missing_part;

	/*
	 * The language formats an object as object_start, a word, and object_end.  object_start may be NULL.
	 */
	const char *object_start, *object_end;

	const char *command; /* the command that has the subcommand "init" */

	/* A message includes one of the following phrases by its name in braces, such as {bytes}. */
	const char *bytes;         /* the type of bytes */
	const char *helper;        /* what commits a response in the handler's transaction */
	const char *name_caller;   /* completes "Name the caller with" */
	const char *return_user;   /* begins a sentence: have the id that a login has checked as the scope */
	const char *mark_harmless; /* what to do with a job's error that has had no effect */
	const char *protect_row;   /* what a job should use to write a database row */
	const char *repeatable;    /* the name of the option "repeatable" */
	const char *request_id;    /* the call that returns the running request's id */
	const char *mark_own;      /* what to do with an error whose status is the application's own */
	const char *replicated;    /* where the package expects several processes */
	const char *process;       /* what has a separate "memory:" store, such as "process" */
	const char *keep_former;   /* a sentence: how retries find their keys after a change of the scope */
	const char *resolvers;     /* completes "resolve them with" */
	const char *user_option;   /* the option for the id that a login has checked */
	const char *caller_option; /* the options for any caller */
	const char *mark_verified; /* what to do if a login has checked the caller */
	const char *undo_change;   /* what to do if a changed scope hides keys that retries need */
	const char *separate_jobs; /* begins a sentence: keep the keys of jobs from those of callers */
	const char *clean_label;   /* a sentence without its end: keep personal data out of labels */
	const char *also_return;   /* begins a sentence: ask() must also wrap its status in a 200 */

	/* These name the package's command, or Go's admin API. */
	const char *lister;          /* what lists keys */
	const char *doubt_lister;    /* what lists the keys in doubt */
	const char *resolver;        /* what resolves a key; used after {lister} in the same sentence */
	const char *resolve;         /* what to do with a key in doubt */
	const char *releaser;        /* what releases a key that has a record */
	const char *replacer;        /* what replaces or releases a record */
	const char *result_replacer; /* what replaces a job's result */
};

extern const struct idem_language_row idem_languages[IDEM_LANGUAGE_COUNT];

/*
 * Copies a text, and fills in the phrases above.  {option_max_body} becomes the language's name for max_body.
 * Braces around other words stay.  The result is cut to fit.
 */
void idem_language_spell(enum idem_language language, const char *text, char *buf, size_t size);

/* Writes the language's name for an option.  It is cut to fit. */
#define IDEM_OPTION_NAME_SIZE 64
void idem_language_spell_option(enum idem_language language, struct idem_bytes name,
                                char ret_name[IDEM_OPTION_NAME_SIZE]);

#endif
