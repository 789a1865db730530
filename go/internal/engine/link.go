package engine

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"
)

var dialer = net.Dialer{KeepAliveConfig: net.KeepAliveConfig{
	Enable:   true,
	Idle:     15 * time.Second,
	Interval: 5 * time.Second,
	Count:    3,
}}

// A link is a connection whose Write never blocks, so the engine's goroutine can write to it, directly
// or through TLS.
//
// If the socket does not accept all bytes at once, another goroutine writes the rest. Write does not
// report a broken connection. Read reports it, after returning the replies that had already arrived.
type link struct {
	net.Conn
	raw   syscall.RawConn
	tasks *sync.WaitGroup

	mu        sync.Mutex
	unsent    []byte
	isFull    bool
	isClosed  bool
	onDrained func()
}

// dial opens a link. The calling goroutine must be registered in the WaitGroup "tasks", and must also
// close the link.
func dial(ctx context.Context, tasks *sync.WaitGroup, network, address string) (*link, error) {
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &link{Conn: conn, raw: raw, tasks: tasks}, nil
}

// closeAtEnd closes conn when ctx ends, unless stop is called first. tasks.Wait blocks until conn is
// closed or stop is called.
func closeAtEnd(ctx context.Context, tasks *sync.WaitGroup, conn net.Conn) (stop func()) {
	tasks.Add(1)
	prevent := context.AfterFunc(ctx, func() {
		defer tasks.Done()
		conn.Close()
	})
	return func() {
		if prevent() {
			tasks.Done()
		}
	}
}

// Close drops what is unsent.
func (l *link) Close() error {
	l.mu.Lock()
	l.isClosed = true
	l.mu.Unlock()
	return l.Conn.Close()
}

func (l *link) Write(data []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// Refuse writes after Close. After a failed login, pgconn still writes from a background
	// goroutine.
	if l.isClosed {
		return 0, net.ErrClosed
	}
	rest := data
	if !l.isFull {
		rest = data[writeAtOnce(l.raw, data):]
	}
	l.unsent = append(l.unsent, rest...)
	if len(rest) > 0 && !l.isFull {
		l.isFull = true
		l.tasks.Go(l.drain)
	}
	return len(data), nil
}

// watchBacklog calls onFull if bytes are unsent, and then onDrained once they are gone.
func (l *link) watchBacklog(onFull, onDrained func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isFull && l.onDrained == nil {
		l.onDrained = onDrained
		onFull()
	}
}

func (l *link) drain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.unsent) > 0 {
		data := l.unsent
		l.unsent = nil
		l.mu.Unlock()
		_, err := l.Conn.Write(data)
		l.mu.Lock()
		if err != nil { // Leave isFull set, so that nothing is sent after the lost bytes.
			return
		}
	}
	l.isFull = false
	if l.onDrained != nil {
		l.onDrained()
		l.onDrained = nil
	}
}
