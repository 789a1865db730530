//go:build !race

// The race detector needs memory of its own for the heap, so it would end under these limits.

package idem_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestUnderACapOnMemoryLargeJSONGetsIdemsOwnError(t *testing.T) {
	// The column is the one in /proc/self/statm that counts toward the limit.
	for name, limit := range map[string]struct{ resource, column int }{"ulimit-v": {syscall.RLIMIT_AS, 0}, "ulimit-d": {syscall.RLIMIT_DATA, 5}} {
		t.Run(name, func(t *testing.T) {
			if !runAlone(t, nil) {
				return
			}
			s := start(t, setup{}, created)
			large := "[" + strings.Repeat("0,", 500_000) + "0]"
			send := func() answer { return s.send(s.request(large, "Content-Type", "application/json")) }
			expect(t, s.post("Idempotency-Key", "before"), 201)
			// With less than this, the memory: store and its spare room cannot be allocated a second time.
			const room = 80 << 20
			var pages uint64
			must(fmt.Sscan(strings.Fields(string(must(os.ReadFile("/proc/self/statm"))))[limit.column], &pages))
			var original syscall.Rlimit
			expect(t, syscall.Getrlimit(limit.resource, &original), nil)
			expect(t, syscall.Setrlimit(limit.resource, &syscall.Rlimit{Cur: pages*uint64(os.Getpagesize()) + room, Max: original.Max}), nil)

			expect(t, list(send(), s.post("Idempotency-Key", "before"), s.post("Idempotency-Key", "after")), list("503 store-unavailable", "201 replayed", 201))
			s.log.await(t, "ran out of memory")
			expect(t, syscall.Setrlimit(limit.resource, &original), nil)
			expect(t, list(send(), s.executions.Load()), list(201, 3))
		})
	}
}
