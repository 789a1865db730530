/* Tells what an error of SQLite means for the store's caller, and for its operator. */
#ifndef IDEM_WASM_SQLITE_TROUBLE_H
#define IDEM_WASM_SQLITE_TROUBLE_H

enum sqlite_trouble {
	SQLITE_TROUBLE_LOCKED,
	SQLITE_TROUBLE_SLOW,
	SQLITE_TROUBLE_DISK_FULL,
	SQLITE_TROUBLE_SIZE,
	SQLITE_TROUBLE_DAMAGED,
	SQLITE_TROUBLE_FOREIGN,
	SQLITE_TROUBLE_FORMAT,
	SQLITE_TROUBLE_WAL,
	SQLITE_TROUBLE_REPLACED,
	SQLITE_TROUBLE_ACCESS,
	SQLITE_TROUBLE_OTHER, /* the only trouble after which the statement may have been committed */
};

enum sqlite_trouble sqlite_find_trouble(const char *error);

/* The cause and the fix of each trouble. */
extern const char *const sqlite_advice[];

#endif
