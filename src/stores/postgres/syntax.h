/*
 * Lists the schemes and options of a PostgreSQL URI, in a header because libidem.so needs them without its
 * plugin.
 */
#ifndef IDEM_STORES_POSTGRES_SYNTAX_H
#define IDEM_STORES_POSTGRES_SYNTAX_H

#include "../options.h"

/* libpq knows the first two.  The others are SQLAlchemy's and Django's. */
static const char *const postgres_schemes[] = {
	"postgres://",
	"postgresql://",
	"postgresql+asyncpg://",
	"postgresql+pg8000://",
	"postgresql+psycopg://",
	"postgresql+psycopg_async://",
	"postgresql+psycopg2://",
	"postgresql+psycopg2cffi://",
	"postgis://",
	NULL,
};

enum postgres_option { POSTGRES_CONNECTIONS, POSTGRES_PASSWORD_FILE, POSTGRES_SCHEMA, POSTGRES_OWN_OPTIONS };

static const struct uri_option postgres_options[] = {
	[POSTGRES_CONNECTIONS] = {URI_OPTION("connections")},
	[POSTGRES_PASSWORD_FILE] = {URI_OPTION("password_file")},
	[POSTGRES_SCHEMA] = {URI_OPTION("schema"), .is_common_word = true},

	/*
         * libpq's usual options are listed only to detect one that is, by mistake, inside another option's
         * value.
         */
	[POSTGRES_OWN_OPTIONS] = {URI_OPTION("user"), .is_common_word = true},
	{URI_OPTION("password"), .is_common_word = true},
	{URI_OPTION("host"), .is_common_word = true},
	{URI_OPTION("sslmode"), .is_common_word = true},
	{URI_OPTION("sslrootcert"), .is_common_word = true},
	{0},
};

#endif
