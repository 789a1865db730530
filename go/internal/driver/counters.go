package driver

import (
	"sync/atomic"

	"idem.invalid/middleware/idem/internal/wire"
)

// Results has the name of each Reply.Result, as in src/http/result.h.
var Results = [...]string{
	"none", "executed", "replayed", "in_progress", "mismatch", "missing",
	"invalid", "in_doubt", "released", "not_kept",
	"store_error", "bypass",
}

// Counters count events of requests and jobs. They keep their values when the engine crashes and is
// replaced.
type Counters struct {
	InFlight                                   atomic.Int64
	FirstRuns, LaterRuns, LateRuns             atomic.Int64
	AsksExecuted, AsksNotExecuted, AsksUnknown atomic.Int64
}

// count updates the counters for a reply. previous is the preceding reply of the same exchange, or nil.
func (c *Counters) count(reply, previous *Reply) {
	switch {
	case previous == nil || previous.Kind != wire.ReplyAsk:
	case reply.Kind == wire.ReplyExecute:
		c.AsksNotExecuted.Add(1)
	case Results[reply.Result] == "replayed":
		c.AsksExecuted.Add(1)
	default:
		c.AsksUnknown.Add(1)
	}
	switch {
	case reply.IsLast():
		c.InFlight.Add(-1)
	case reply.Kind == wire.ReplyLate:
		c.LateRuns.Add(1)
	case reply.Kind == wire.ReplyExecute && reply.Attempt > 1:
		c.LaterRuns.Add(1)
	case reply.Kind == wire.ReplyExecute:
		c.FirstRuns.Add(1)
	}
}
