/* Describes the schemes and options of a store's URI.  The plugins share this with the library. */
#ifndef IDEM_STORES_OPTIONS_H
#define IDEM_STORES_OPTIONS_H

#include <idem/types.h>

enum uri_option_type {
	URI_OPTION_OF_SERVER, /* stays in the URI, and the store's own parser reads it */
	URI_OPTION_TIMEOUT,
	URI_OPTION_KEY_FILE,
	URI_OPTION_SIZE,
	URI_OPTION_SYNC,
	URI_OPTION_SINGLE_SERVER,
};

/* A list of these ends with a NULL name. */
struct uri_option {
	const char *name;
	const char *nested_cure; /* the message for when it stands inside another option's value */
	enum uri_option_type type;
	const char *usage;   /* how messages list it; NULL for an option of a server */
	bool is_common_word; /* so it may be part of a value, as in "prefix=shop:db=1:" */
	bool may_repeat;     /* within the URI, where the last value then applies */
};

/* Initializes the first two members. */
#define URI_OPTION(text)                                                                                     \
	.name = (text), .nested_cure = "the option " text " would be read as a part of what stands before "  \
				       "it: write \"?\" before the first option, and \"&\" before each "     \
				       "other one; if it really belongs to a Redis prefix or password, "     \
				       "write its \"=\" as %3D"

/* The options of every kind of store. */
extern const struct uri_option idem_common_options[];

/* Returns the scheme of the list, which ends with NULL, that begins the text, or NULL. */
const char *idem_scheme_find(const char *const *schemes, const char *text);

/* Returns the option of the list whose name and "=" begin the text, or NULL. */
const struct uri_option *idem_option_find(const struct uri_option *options, const char *text);

/*
 * Looks for an option, common or of the list, that would be read as a part of the address or of another
 * option's value.  The text is a URI or one NAME=VALUE.  Returns how to correct it, or NULL if there is none.
 */
const char *idem_option_find_nested(const struct uri_option *options, const char *text);

/* Decodes each %XX in place.  Returns false for %00, and for a "%" without two hexadecimal digits. */
bool idem_percent_decode(char *text) IDEM_MUST_CHECK;

/* Tells whether the text up to end ends with the lowercase suffix, in any letter case. */
bool idem_text_ends_with(const char *text, const char *end, const char *suffix);

#endif
