package idem

import (
	"context"
	"errors"
	"fmt"
)

const codeUnavailable = "store-unavailable"

// An Error says why Idem has not run a job, or cannot give its result. docs/reference/errors.md
// explains each code.
type Error struct {
	Code   string // such as "in-progress", "key-reused" or "outcome-unknown"
	Detail string // The detail tells a person what to do.
	ID     string // The key's id, for "idem resolve --id", or "" if no key has reached the store.
}

// Error returns the code and the detail.
func (e *Error) Error() string { return "idem: " + e.Code + ": " + e.Detail }

// Is lets [errors.Is] match [ErrTryLater], [ErrInDoubt] and [ErrKeyReused].
func (e *Error) Is(target error) bool {
	switch e.Code {
	case "in-progress", codeUnavailable:
		return target == ErrTryLater
	case "outcome-unknown":
		return target == ErrInDoubt
	case "key-reused":
		return target == ErrKeyReused
	}
	return false
}

// These match an [*Error] by its code.
var (
	// ErrTryLater says that another call still runs the job, or that the store is down. Deliver the
	// job again.
	ErrTryLater = errors.New("idem: try again later")

	// ErrInDoubt says that an earlier run has failed or crashed, and may have had an effect. An
	// operator must resolve the key.
	ErrInDoubt = errors.New("idem: the key is in doubt")

	// ErrKeyReused says that the key was used with another input.
	ErrKeyReused = errors.New("idem: the key was used with another input")
)

// ErrNotExecuted lets the work of [Once] say that it has failed without any effect. Wrap it in the
// error that you return, and the next call runs the job again:
//
//	return Label{}, fmt.Errorf("%w: %w", idem.ErrNotExecuted, err)
//
// Never wrap it after a timeout, even if a later try fails harmlessly: the try that timed out may have
// had an effect. If you combine errors with [errors.Join], each of them must wrap ErrNotExecuted.
// Otherwise the key is in doubt, although [errors.Is] matches. An error type of your own must return
// ErrNotExecuted from Unwrap, because Once does not call Is methods.
var ErrNotExecuted = errors.New("not executed")

// explainEnd returns the error of a context that has ended. It adds the context's cause only as text:
// the cause may be another job's error, which errors.Is must not match.
func explainEnd(ctx context.Context) error {
	if cause := context.Cause(ctx); cause != ctx.Err() {
		return fmt.Errorf("%w: %v", ctx.Err(), cause)
	}
	return ctx.Err()
}
