//go:build unix

package engine

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// giveToDirectoryOwner gives a new file to its directory's owner, if this process runs as root. A
// service that runs as that owner can then use the file.
func giveToDirectoryOwner(file *os.File) error {
	if os.Geteuid() != 0 {
		return nil
	}
	var directory syscall.Stat_t
	if err := syscall.Stat(filepath.Dir(file.Name()), &directory); err != nil {
		return err
	}
	err := file.Chown(int(directory.Uid), int(directory.Gid))
	if errors.Is(err, fs.ErrPermission) { // A container's root may lack this right.
		return nil
	}
	return err
}
