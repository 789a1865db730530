// Package safelog keeps a panic in the program's handler of slog from failing a request, or from
// ending the process.
package safelog

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
)

// Write is like [slog.Logger.Log]. If the handler panics, the line goes to standard error.
func Write(ctx context.Context, to *slog.Logger, level slog.Level, message string, args ...any) {
	defer func() {
		if reason := recover(); reason != nil {
			// Print only the type of the panic's value. Its text can hold a secret, such as
			// the URL of a chat's webhook.
			note := fmt.Sprintf("%s (the log's handler has panicked with a %T)", message, reason)
			slog.New(slog.NewTextHandler(os.Stderr, nil)).Log(ctx, level, note, args...)
			// If even this write fails, there is nowhere left to report it.
			_, _ = os.Stderr.Write(debug.Stack())
		}
	}()
	to.Log(ctx, level, message, args...)
}
