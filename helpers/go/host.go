// Package idem records an HTTP response for Idem in the PostgreSQL transaction of the work.
package idem

import (
	"fmt"
	"log"
	"net/http"
	"os"
)

// The Go middleware includes the other files of this package, but replaces this file with go/host.go.

func findHost(r *http.Request) (host, error) { return describeGateway(r), nil }

// logFailure recovers from a panic in the program's log, which on a timer's goroutine would end the process.
func logFailure(_ *http.Request, message string) {
	defer func() {
		if reason := recover(); reason != nil {
			fmt.Fprintf(os.Stderr, "idem: %s (the log has panicked with a %T)\n", message, reason)
		}
	}()
	log.Print("idem: " + message)
}
