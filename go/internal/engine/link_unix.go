//go:build unix

package engine

import "syscall"

// writeAtOnce returns how many bytes the system has taken without waiting. After a failure that is
// none, and the next write fails again.
func writeAtOnce(conn syscall.RawConn, data []byte) (written int) {
	_ = conn.Write(func(descriptor uintptr) bool {
		written, _ = syscall.Write(int(descriptor), data)
		return true
	})
	return max(written, 0)
}
