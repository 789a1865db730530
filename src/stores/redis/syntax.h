/*
 * Lists the schemes and options of a Redis URI, in a header because libidem.so needs them without its plugin.
 */
#ifndef IDEM_STORES_REDIS_SYNTAX_H
#define IDEM_STORES_REDIS_SYNTAX_H

#include "../options.h"

/* The number of schemes that messages list. */
#define REDIS_USUAL_SCHEMES 5

static const char *const redis_schemes[] = {
	"redis://",
	"rediss://",
	"redis+sentinel://",
	"redis+cluster://",
	"unix:",
	"rediss+sentinel://",
	"rediss+cluster://",
	"valkey://",
	"valkeys://",
	"valkey+sentinel://",
	"valkeys+sentinel://",
	"valkey+cluster://",
	"valkeys+cluster://",
	NULL,
};

enum redis_option {
	REDIS_PREFIX,
	REDIS_WAIT_REPLICAS,
	REDIS_CONNECTIONS,
	REDIS_DB,
	REDIS_USER,
	REDIS_PASSWORD,
	REDIS_SENTINEL_USER,
	REDIS_SENTINEL_PASSWORD,
	REDIS_CA,
	REDIS_CERT,
	REDIS_KEY,
	REDIS_EVICTING,
	REDIS_BATCH,
	REDIS_PASSWORD_FILE,
	REDIS_SENTINEL_PASSWORD_FILE,
	REDIS_SERVER_NAME,
	REDIS_VERIFY,
	REDIS_CONNECT_TIMEOUT,
	REDIS_OPTIONS
};

static const struct uri_option redis_options[REDIS_OPTIONS + 1] = {
	[REDIS_PREFIX] = {URI_OPTION("prefix"), .is_common_word = true},
	[REDIS_WAIT_REPLICAS] = {URI_OPTION("wait_replicas")},
	[REDIS_CONNECTIONS] = {URI_OPTION("connections")},
	[REDIS_DB] = {URI_OPTION("db"), .is_common_word = true},
	[REDIS_USER] = {URI_OPTION("user"), .is_common_word = true},
	[REDIS_PASSWORD] = {URI_OPTION("password"), .is_common_word = true},
	[REDIS_SENTINEL_USER] = {URI_OPTION("sentinel_user"), .is_common_word = true},
	[REDIS_SENTINEL_PASSWORD] = {URI_OPTION("sentinel_password"), .is_common_word = true},
	[REDIS_CA] = {URI_OPTION("ca"), .is_common_word = true},
	[REDIS_CERT] = {URI_OPTION("cert"), .is_common_word = true},
	[REDIS_KEY] = {URI_OPTION("key"), .is_common_word = true},
	[REDIS_EVICTING] = {URI_OPTION("evicting")},
	[REDIS_BATCH] = {URI_OPTION("batch"), .is_common_word = true},
	[REDIS_PASSWORD_FILE] = {URI_OPTION("password_file")},
	[REDIS_SENTINEL_PASSWORD_FILE] = {URI_OPTION("sentinel_password_file")},
	[REDIS_SERVER_NAME] = {URI_OPTION("server_name")},
	[REDIS_VERIFY] = {URI_OPTION("verify"), .is_common_word = true},
	[REDIS_CONNECT_TIMEOUT] = {URI_OPTION("connect_timeout"), .is_common_word = true},
};

#endif
