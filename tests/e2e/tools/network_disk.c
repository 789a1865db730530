/* For LD_PRELOAD: each directory named "nfs" seems to be on a network file system. */
#include <linux/magic.h>
#include <string.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

int
statfs(const char *file, struct statfs *buf)
{
	const char *name = strrchr(file, '/');
	int rc = (int)syscall(SYS_statfs, file, buf);

	if (rc == 0 && name != NULL && strcmp(name, "/nfs") == 0)
		buf->f_type = NFS_SUPER_MAGIC;
	return rc;
}
