package translated

import (
	"fmt"
	"os"
	"syscall"
)

const (
	// The engine leaves this many bytes to the rest of the program, which must still send the answers.
	roomForProgram = 16 << 20

	// Go's heap takes its address space in steps of this size.
	arenaSize = 64 << 20
)

// fitsLimits reports whether the heap can grow by size bytes under "ulimit -v" and "ulimit -d". It
// returns true if the process's size cannot be read.
func fitsLimits(size uint64) bool {
	statm, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return true
	}
	var allPages, dataPages, other uint64
	if _, err := fmt.Sscan(string(statm), &allPages, &other, &other, &other, &other, &dataPages); err != nil {
		return true
	}
	page, needed := uint64(os.Getpagesize()), size+roomForProgram
	arenas := (needed + arenaSize - 1) / arenaSize
	return isWithin(syscall.RLIMIT_AS, allPages*page+arenas*arenaSize) &&
		isWithin(syscall.RLIMIT_DATA, dataPages*page+needed)
}

func isWithin(resource int, size uint64) bool {
	var limit syscall.Rlimit
	return syscall.Getrlimit(resource, &limit) != nil || size <= limit.Cur
}
