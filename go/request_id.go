package idem

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"sync"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

// RequestID returns an id for the running request, to use as the Key of the jobs that the request
// starts. The id is the same in all retries of the request, and differs between callers. A request
// without a key gets a random id, which stays the same while the request runs.
//
// ctx is the context of a handler behind a guard, or of one of its jobs. RequestID panics for any
// other context, because a made-up id would let each retry repeat the jobs. A request whose method the
// guard ignores, such as GET, has an id only with [Repeatable].
func RequestID(ctx context.Context) string {
	running := findInRequest[work](ctx, workKey{})
	if running == nil || running.id == nil {
		panic("idem: RequestID needs the context of a guarded request: put the handler behind " +
			"i.With(idem.Repeatable()).Guard, and pass r.Context(), or in Fiber c.Context()")
	}
	running.id.once.Do(running.id.draw)
	return running.id.text
}

// A requestID is supplied by the engine, or else is generated at random on first use.
type requestID struct {
	once sync.Once
	text string
}

func (id *requestID) read(verdict *driver.Reply) {
	if text := wire.Find(verdict.Fields, "request-id"); text != "" {
		id.once.Do(func() { id.text = text })
	}
}

func (id *requestID) draw() {
	var random [16]byte
	_, _ = rand.Read(random[:]) // It never returns an error.
	id.text = hex.EncodeToString(random[:])
}
