package idem

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/engine"
	"idem.invalid/middleware/idem/internal/wire"
)

// A store is shared by an Idem and all Idems that With derives from it. It counts the running work that
// Close must wait for.
type store struct {
	uri      string
	warnings *warnings
	base     *route // has the options of Open
	hooks    []func(context.Context, Result)

	counters driver.Counters
	results  [len(driver.Results)]atomic.Int64

	mu        sync.Mutex
	channel   *driver.Channel
	running   int
	isClosing bool
	hasEnded  bool          // Close no longer waits for work
	idle      chan struct{} // is closed when nothing runs after Close was called
}

func newStore(uri string, hooks []func(context.Context, Result)) *store {
	return &store{uri: uri, hooks: hooks, warnings: newWarnings(), idle: make(chan struct{})}
}

func (s *store) open(base *route) error {
	s.base, s.channel = base, driver.Open(s.uri, base.Route, base.logger, &s.counters)
	err := s.channel.AwaitOpening()
	if err == nil && base.Values["store"] == "sqlite" {
		_, err = engine.FindSQLite()
	}
	if err != nil {
		s.channel.Close(context.Background())
	}
	return err
}

func (s *store) isMemory() bool { return s.base.Values["store"] == "memory" }

// enter registers work that Close must wait for, and returns the driver.Channel to the engine. Call
// leave afterwards, unless the result is nil.
//
// Once Close was called, enter returns nil. But it still succeeds for a handler or job that Close is
// waiting for, which would otherwise fail halfway.
func (s *store) enter(ctx context.Context) *driver.Channel {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosing && (s.hasEnded || s.running == 0 || findWork(ctx) == nil) {
		return nil
	}
	if s.channel.HasEnded() { // The engine has crashed.
		if err := s.channel.AwaitOpening(); err != nil {
			s.base.logger.Warn("store", "cannot open the store: "+err.Error(), nil)
		}
		s.channel = driver.Open(s.uri, s.base.Route, s.base.logger, &s.counters)
	}
	s.running++
	return s.channel
}

func (s *store) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running--; s.running == 0 && s.isClosing {
		close(s.idle)
	}
}

// awaitReply sends one message to the engine, and returns the reply and the driver.Channel that it came
// from. addressee, such as "the store", is used in the error message if ctx ends first.
func (s *store) awaitReply(
	ctx context.Context, addressee string, send func(*driver.Channel) *driver.Exchange,
) (*driver.Reply, *driver.Channel, error) {
	channel := s.enter(ctx)
	if channel == nil {
		return nil, nil, &Error{Code: codeUnavailable, Detail: "Idem is closed."}
	}
	defer s.leave()
	select {
	case <-ctx.Done():
		return nil, nil, fmt.Errorf("idem: %s has not answered: %w", addressee, explainEnd(ctx))
	case reply := <-send(channel).Replies:
		return reply, channel, nil
	}
}

func (s *store) close(ctx context.Context) error {
	s.mu.Lock()
	if !s.isClosing && s.running == 0 {
		close(s.idle)
	}
	s.isClosing = true
	s.mu.Unlock()

	select {
	case <-s.idle:
	case <-ctx.Done():
	}

	s.mu.Lock()
	s.hasEnded = true
	channel, unfinished := s.channel, s.running
	s.mu.Unlock()

	var err error
	if unfinished > 0 {
		s.base.logger.warnByRow("CLOSED_EARLY", strconv.Itoa(unfinished), nil)
		err = fmt.Errorf("idem: closed before %d requests or jobs had finished: %w",
			unfinished, explainEnd(ctx))
	}
	channel.Close(ctx)
	s.warnings.flush()
	return err
}

// A work describes a handler or job that Idem has started. It is stored in that handler's or job's
// context.
type work struct {
	// line and key identify the running request, so that a second guard can detect it.
	line, key string

	hasInnerGuard atomic.Bool

	id      *requestID   // is nil for a job outside of requests
	outer   *work        // the handler or job that has called this job
	route   *route       // is nil for a job
	earlier []wire.Field // the headers of outer middleware
	claim
}

type workKey struct{}

func findWork(ctx context.Context) *work {
	found, _ := ctx.Value(workKey{}).(*work)
	return found
}
