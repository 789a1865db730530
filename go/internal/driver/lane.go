package driver

import (
	"slices"
	"sync"
	"time"

	"idem.invalid/middleware/idem/internal/wire"
)

// In a burst, responses wait outside the engine, in queues called lanes. This saves memory, because the
// engine copies each response several times, and its memory never shrinks. It also avoids timeouts,
// because the store's timeout keeps running while a write waits behind others.

const (
	// Each queue of responses (a lane) lets at most this many bytes of bodies into the engine at
	// once. A larger body is let in alone.
	laneSize = 2 << 20

	// Bodies above this size wait in a separate queue, so that they do not delay small ones.
	smallBodyMax = 64 << 10

	// A record that the store fails to write stays in the engine's memory. So its size counts
	// toward laneSize for this extra time. Otherwise a short outage would let all waiting responses
	// into the engine.
	failurePause = time.Second

	// If no response in the lane has been recorded for this long, a waiting response is admitted
	// anyway. This keeps a long outage from blocking its client.
	outagePatience = 10 * time.Second
)

// A lane is a first-in, first-out queue of responses. It limits how many bytes of bodies are in the
// engine at once.
type lane struct {
	mu    sync.Mutex
	taken int // bytes
	queue []*waiter
	// when a response was last recorded; updated only while the queue has waiters
	recordedAt time.Time
}

type waiter struct {
	size     int
	since    time.Time
	admitted chan struct{}
}

func (l *lane) hasRoom(size int) bool { return l.taken == 0 || l.taken+size <= laneSize }

// enter returns nil if the response may go to the engine at once. Otherwise it queues the response, and
// returns its waiter.
func (l *lane) enter(size int) *waiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 && l.hasRoom(size) {
		l.taken += size
		return nil
	}
	w := &waiter{size: size, since: time.Now(), admitted: make(chan struct{})}
	l.queue = append(l.queue, w)
	return w
}

// leave frees the room of an admitted response.
func (l *lane) leave(size int, wasRecorded bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.taken -= size
	if wasRecorded && len(l.queue) > 0 {
		l.recordedAt = time.Now()
	}
	for len(l.queue) > 0 && l.hasRoom(l.queue[0].size) {
		l.admit(0)
	}
}

func (l *lane) admit(index int) {
	l.taken += l.queue[index].size
	close(l.queue[index].admitted)
	l.queue = slices.Delete(l.queue, index, index+1)
}

func (l *lane) admitInOutage(w *waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if min(time.Since(w.since), time.Since(l.recordedAt)) < outagePatience {
		return
	}
	if index := slices.Index(l.queue, w); index >= 0 {
		l.admit(index)
	}
}

// enterLane waits in a queue (a lane) until the engine has room for a response of this size. Meanwhile
// the engine regards the work as still running, and keeps renewing the lease. enterLane reports
// progress while it waits, so that the work does not time out.
func (x *Exchange) enterLane(size int) *lane {
	l := &x.channel.smallBodies
	if size > smallBodyMax {
		l = &x.channel.largeBodies
	}
	w := l.enter(size)
	if w == nil {
		return l
	}
	ticker := time.NewTicker(min(time.Second, x.route.Timeout/3))
	defer ticker.Stop()
	for {
		x.Command(wire.CommandProgress)
		select {
		case <-w.admitted:
			return l
		case <-ticker.C:
			l.admitInOutage(w)
		}
	}
}

// leaveLane frees the room that enterLane has reserved for a response. Call it after the engine has
// replied to that response.
func (x *Exchange) leaveLane(l *lane, size int) {
	if x.isUnrecorded {
		time.AfterFunc(failurePause, func() { l.leave(size, false) })
	} else {
		l.leave(size, true)
	}
}
