/* Stubs for functions that the engine needs, but that WebAssembly lacks and no macro can replace. */
#include <errno.h>
#include <stdlib.h>

#include "../src/stores/lmdb/gateway.h"
#include "../src/stores/shared_lock.h"
#include "../src/stores/wake.h"

#pragma clang diagnostic ignored "-Wunused-parameter"

/* The lock functions are stubs that always succeed, because only one thread runs at a time. */

int
idem_shared_lock_init(pthread_mutex_t *lock)
{
	return IDEM_OK;
}

int
idem_shared_lock(pthread_mutex_t *lock, bool *ret_died)
{
	*ret_died = false;
	return IDEM_OK;
}

void
idem_shared_unlock(pthread_mutex_t *lock)
{
}

int
idem_shared_lock_repaired(pthread_mutex_t *lock)
{
	return IDEM_OK;
}

/*
 * Always fails, so a waiting request polls the store instead.  The native build wakes such requests through
 * sockets, which are not available here.
 */

int
idem_wake_watch(struct wake *wake, struct idem_watch *watch)
{
	return IDEM_E_UNAVAILABLE;
}

void
idem_wake_unwatch(struct wake *wake, struct idem_watch *watch)
{
}

void
idem_wake_init(struct wake *wake, struct wake_board *board, struct idem_loop *loop)
{
}

void
idem_wake_ring_from(const struct wake *wake, const struct idem_id *id)
{
}

void
idem_wake_close(struct wake *wake)
{
}

/* A stub, because the WebAssembly build has no LMDB. */

void
idem_lmdb_serve_gateway(struct idem_store *base)
{
}

/*
 * Defines stubs for WASI functions, so that the module does not import them.  The C library refers to them
 * for its standard streams and files, which the engine never uses.
 */

#define DEFINE_WASI(name, result, ...)                                                                       \
	int __imported_wasi_snapshot_preview1_##name(__VA_ARGS__);                                           \
	int __imported_wasi_snapshot_preview1_##name(__VA_ARGS__)                                            \
	{                                                                                                    \
		return result;                                                                               \
	}

DEFINE_WASI(fd_close, ENOSYS, int fd)
DEFINE_WASI(fd_fdstat_get, ENOSYS, int fd, int ret_status)
DEFINE_WASI(fd_fdstat_set_flags, ENOSYS, int fd, int flags)
DEFINE_WASI(fd_prestat_dir_name, ENOSYS, int fd, int path, int len)
DEFINE_WASI(fd_prestat_get, EBADF, int fd, int ret_status) /* no directory is open */
DEFINE_WASI(fd_read, ENOSYS, int fd, int parts, int count, int ret_len)
DEFINE_WASI(fd_seek, ENOSYS, int fd, long long offset, int whence, int ret_offset)
DEFINE_WASI(fd_write, ENOSYS, int fd, int parts, int count, int ret_len)
DEFINE_WASI(path_open, ENOSYS, int fd, int lookup, int path, int len, int how, long long rights,
            long long inherited, int flags, int ret_fd)

void exit_process(int status) __asm__("__imported_wasi_snapshot_preview1_proc_exit");

void
exit_process(int status)
{
	abort();
}
