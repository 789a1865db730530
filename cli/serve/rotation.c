/* Notices that the log file was moved away, so that a tool for log rotation need not signal the gateway. */
#include <sys/stat.h>

#include "serve/serve.h"

bool
serve_is_log_rotated(struct serve_rotation *rotation, const char *path)
{
	struct stat st;
	uint64_t now_ms = serve_now_ms(), inode;
	bool was_changed = rotation->is_changed;

	if (now_ms < rotation->due_ms)
		return false;
	inode = stat(path, &st) == 0 ? st.st_ino : 0;
	rotation->is_changed = rotation->due_ms != 0 && inode != rotation->inode;
	rotation->inode = inode;
	rotation->due_ms = now_ms + SERVE_ROTATION_MS;
	/*
	 * Report a rotation only after one more check has found no further change.  logrotate renames the
	 * file and then creates a new one, and nginx must not create the file in between.
	 */
	return was_changed && !rotation->is_changed;
}
