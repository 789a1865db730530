package idem

import (
	"context"
	"net/http"
	"slices"

	"idem.invalid/middleware/idem/internal/driver"
)

// A Result tells the function of [OnResult] how a request or a job has ended.
type Result struct {
	// Result is "executed", "replayed", "in_progress", "mismatch", "missing", "invalid",
	// "in_doubt", "released", "not_kept", "store_error" or "bypass", as in the gateway's metric
	// idempotency_requests_total. It is "none" if Idem has decided nothing, for example because the
	// caller has left first, or the body was refused.
	Result string

	Code       string // The code of Idem's own error, such as "key-reused", or "".
	ID         string // The key's id, or "" if no key has reached the store.
	Attempt    int    // The number of the key's execution, or 0.
	Repeatable bool   // The route or job has the option Repeatable, so a doubt needs no operator.

	// The route or job commits its record in a transaction, so a doubt means that the work was
	// rolled back.
	Transaction bool

	Request *http.Request // Nil for a job. Its body has been read.
	Job     string        // The Queue of a job, or "".
}

var (
	noReply      = &driver.Reply{}
	keylessReply = &driver.Reply{Result: uint32(slices.Index(driver.Results[:], "bypass"))}
)

// A trail collects what becomes of a request or job, so that its result is reported even after a
// panic.
type trail struct {
	exchange *driver.Exchange
	standIn  *driver.Reply // supplies the result if the request or job never reached the engine

	// isLeftToOuter is true if an outer guard already handles the request, and reports its result.
	isLeftToOuter bool
	// is set by guard.pass to the handler's work, which may have been started by an outer guard
	passed *work
}

// report counts a result, and calls the functions of OnResult. The caller sets only result.Request or
// result.Job, and report fills in the rest.
func (s *store) report(ctx context.Context, r *route, t *trail, result Result) {
	if t.isLeftToOuter || (t.passed != nil && t.passed.hasInnerGuard.Load()) {
		return
	}
	last := t.standIn
	if t.exchange != nil {
		last = t.exchange.Latest()
	}
	if last == nil {
		last = noReply
	}
	s.results[last.Result].Add(1)
	if len(s.hooks) == 0 {
		return
	}
	result.Result = driver.Results[last.Result]
	result.Code, result.ID, result.Attempt = last.Code, last.ID, last.Attempt
	result.Repeatable, result.Transaction = r.IsOn("repeatable"), r.IsOn("transaction")
	for _, hook := range s.hooks {
		if err := callSafely(func() error { hook(ctx, result); return nil }); err != nil {
			r.logger.warnByRow("HOOK_FAILED", "", err)
		}
	}
}
