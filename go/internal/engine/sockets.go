package engine

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"strconv"
	"sync"

	"idem.invalid/middleware/idem/internal/wire"
)

const readSize = 64 << 10

// A socket is a connection to Redis. It never connects again, and never repeats a write.
type socket struct {
	in     *Instance
	number uint32
	shut   context.CancelFunc

	// firstOrder gets a value at the engine's first OutSecure or OutSend: the TLS settings, or nil
	// without TLS. Reading begins only then, because Redis never speaks first.
	firstOrder chan *tls.Config
	hasOrder   bool

	// The socket's goroutine sets these fields before it reports InReady, and the engine sends data
	// only after InReady.
	mu     sync.Mutex
	link   *link
	writer io.Writer
}

func (in *Instance) serveSocket(kind, number uint32, rest wire.Reader) {
	s := in.sockets[number]
	switch {
	case kind == wire.OutConnect:
		in.connect(number, rest.Text(), rest.Number())
	case kind == wire.OutTrust:
		in.loadTrust(number, rest)
	case kind == wire.OutLookup:
		// Ignore the flag only_configured (AI_ADDRCONFIG), which asks to leave out address
		// families that this machine cannot use. Go already sorts addresses without a route
		// last.
		_, name := rest.Flag(), rest.Text()
		in.tasks.Go(func() { in.tell(wire.InFound, number, lookUp(in.ctx, name)) })
	case s == nil:
	case kind == wire.OutSecure:
		s.begin(configureHandshake(in.trust, rest.Text(), rest.Texts()))
	case kind == wire.OutSend:
		s.begin(nil)
		s.send(rest)
	case kind == wire.OutShut:
		delete(in.sockets, number)
		s.shut()
	}
}

// lookUp returns no addresses after a failure.
func lookUp(ctx context.Context, name string) (found wire.Writer) {
	addresses, _ := net.DefaultResolver.LookupHost(ctx, name)
	for _, address := range addresses {
		found = found.Text(address)
	}
	return found
}

func (in *Instance) loadTrust(number uint32, order wire.Reader) {
	var err error
	in.trust, err = loadCertificates(order.Flag(), order.Text(), order.Text(), order.Text())
	if err != nil {
		in.tell(wire.InEnded, number, describeFault(err))
	} else {
		in.tell(wire.InReady, number)
	}
}

// connect opens a socket. If port is 0, host is the path of a Unix socket.
func (in *Instance) connect(number uint32, host string, port uint32) {
	network, address, peer := "unix", host, ""
	if port != 0 {
		network, address, peer = "tcp", net.JoinHostPort(host, strconv.Itoa(int(port))), host
	}
	ctx, shut := context.WithCancel(in.ctx)
	s := &socket{in: in, number: number, shut: shut, firstOrder: make(chan *tls.Config, 1)}
	in.sockets[number] = s
	in.tasks.Go(func() {
		if err := s.run(ctx, network, address, peer); err == io.EOF {
			in.tell(wire.InEnded, number)
		} else {
			in.tell(wire.InEnded, number, describeFault(err))
		}
	})
}

func (s *socket) run(ctx context.Context, network, address, peer string) error {
	plain, err := dial(ctx, &s.in.tasks, network, address)
	if err != nil {
		return err
	}
	defer plain.Close()
	defer closeAtEnd(ctx, &s.in.tasks, plain)()
	s.becomeReady(plain, plain, peer)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case config := <-s.firstOrder:
		if config == nil {
			return s.read(plain)
		}
		secure := tls.Client(plain, config)
		if err := secure.Handshake(); err != nil {
			return err
		}
		s.becomeReady(plain, secure, peer)
		return s.read(secure)
	}
}

func (s *socket) becomeReady(plain *link, writer io.Writer, peer string) {
	s.mu.Lock()
	s.link, s.writer = plain, writer
	s.mu.Unlock()
	s.in.tell(wire.InReady, s.number, []byte(peer))
}

func (s *socket) read(conn io.Reader) error {
	buffer := make([]byte, readSize)
	for {
		size, err := conn.Read(buffer)
		if size > 0 {
			s.in.tell(wire.InReceived, s.number, buffer[:size])
		}
		if err != nil {
			return err
		}
	}
}

func (s *socket) begin(config *tls.Config) {
	if !s.hasOrder {
		s.hasOrder = true
		s.firstOrder <- config
	}
}

func (s *socket) send(data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = s.writer.Write(data) // If the connection is broken, socket.read reports that.
	s.link.watchBacklog(s.tellFull, s.tellDrained)
}

func (s *socket) tellFull()    { s.in.tell(wire.InFull, s.number) }
func (s *socket) tellDrained() { s.in.tell(wire.InReady, s.number) }
