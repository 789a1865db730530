/* For LD_PRELOAD, with a store on tmpfs: makes each flush of LMDB take 2 ms. */
#undef _FILE_OFFSET_BITS /* LMDB calls pwrite(), which this would rename */
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define FLUSH_US 2000
#define META_BYTES_MAX 512

int
fdatasync(int fildes)
{
	(void)fildes;
	return usleep(FLUSH_US);
}

/* LMDB flushes a meta page by writing it with O_DSYNC. */
ssize_t
pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	if (n < META_BYTES_MAX && (fcntl(fd, F_GETFL) & O_DSYNC) != 0 && fdatasync(fd) != 0)
		return -1;
	return syscall(SYS_pwrite64, fd, buf, n, offset);
}
