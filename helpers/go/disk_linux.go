package idem

import (
	"os"
	"syscall"
)

// A body's file leaves this many bytes of its directory to the application, which may save the same
// upload there.
const roomForApplication = 128 << 20

// hasRoom also returns true if the file system does not tell its size.
func hasRoom(directory string) bool {
	var disk syscall.Statfs_t
	if syscall.Statfs(directory, &disk) != nil || disk.Blocks == 0 {
		return true
	}
	return disk.Bavail*uint64(disk.Bsize) >= roomForApplication
}

// freeStart gives the first size bytes of the file back to the file system. If that fails, they stay
// until the file is closed.
func freeStart(file *os.File, size int64) {
	const keepSize, punchHole = 0x1, 0x2 // the flags of fallocate(2)
	if raw, err := file.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.Fallocate(int(fd), keepSize|punchHole, 0, size) })
	}
}
