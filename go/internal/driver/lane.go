package driver

import (
	"slices"
	"sync"
	"time"

	"idem.invalid/middleware/idem/internal/wire"
)

// A burst of responses waits in lanes, outside the engine, for two reasons. The engine copies each
// response several times, and its memory never shrinks. Also, the store's timeout keeps running while a
// write waits behind others.

const (
	// A lane admits at most this many bytes of bodies to the engine at once. A larger body is
	// admitted alone.
	laneSize = 2 << 20

	// Larger bodies have their own lane, so that they delay no small ones.
	smallBodyMax = 64 << 10

	// The engine keeps a record that the store has failed to write. The record's room in the lane
	// stays taken for this long, so that a short outage does not let all waiting responses into the
	// engine.
	failurePause = time.Second

	// If no response in the lane has been recorded for this long, a waiting response is admitted
	// anyway. This keeps a long outage from blocking its client.
	outagePatience = 10 * time.Second
)

// A lane admits responses to the engine in the order of their arrival.
type lane struct {
	mu         sync.Mutex
	taken      int // bytes
	queue      []*waiter
	recordedAt time.Time // is kept only while the queue has waiters
}

type waiter struct {
	size     int
	since    time.Time
	admitted chan struct{}
}

func (l *lane) hasRoom(size int) bool { return l.taken == 0 || l.taken+size <= laneSize }

// enter returns nil if the response is admitted at once.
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

// enterLane waits for room in a lane. The driver regards the work as still running, and keeps renewing
// the lease. enterLane reports progress meanwhile, so that the work does not time out.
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

// leaveLane frees the response's room in the lane. Call it after the last reply.
func (x *Exchange) leaveLane(l *lane, size int) {
	if x.isUnrecorded {
		time.AfterFunc(failurePause, func() { l.leave(size, false) })
	} else {
		l.leave(size, true)
	}
}
