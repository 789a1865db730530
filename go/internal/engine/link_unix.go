//go:build unix

package engine

import "syscall"

// writeAtOnce writes without blocking, and returns the number of bytes written. After an error it
// returns 0, and the next write fails again.
func writeAtOnce(conn syscall.RawConn, data []byte) (written int) {
	_ = conn.Write(func(descriptor uintptr) bool {
		written, _ = syscall.Write(int(descriptor), data)
		return true
	})
	return max(written, 0)
}
