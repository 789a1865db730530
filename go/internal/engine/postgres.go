package engine

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"idem.invalid/middleware/idem/internal/wire"
)

const cancelTime = 5 * time.Second

// A session is a connection to PostgreSQL. It never connects again, and never repeats a statement.
//
// pgconn is used only to log in and to cancel. pgconn reads from the server only during a call, but a
// notification or a disconnect can come at any time. So the engine's goroutine writes the statements,
// and the session's goroutine reads all the time.
type session struct {
	in     *Instance
	number uint32
	end    context.CancelFunc
	// conn is set before the engine is told that the login has succeeded.
	conn   atomic.Pointer[pgconn.PgConn]
	buffer []byte // Only the engine's goroutine uses the buffer.
}

func (in *Instance) serveSession(kind, number uint32, rest wire.Reader) {
	if kind == wire.OutLogin {
		in.beginSession(number, time.Duration(rest.Number())*time.Millisecond, rest.Fields())
		return
	}
	s := in.sessions[number]
	if s == nil {
		return
	}
	switch kind {
	case wire.OutScript:
		s.send(&pgproto3.Query{String: string(rest)})
	case wire.OutStatement:
		s.sendStatement(rest)
	case wire.OutCancel:
		s.cancel()
	case wire.OutLogout:
		delete(in.sessions, number)
		s.send(&pgproto3.Terminate{})
		s.end()
	}
}

// ---- logging in ----

func (in *Instance) beginSession(number uint32, reachTime time.Duration, options []wire.Field) {
	ctx, end := context.WithCancel(in.ctx)
	s := &session{in: in, number: number, end: end}
	in.sessions[number] = s
	in.tasks.Go(func() {
		conn := s.logIn(ctx, reachTime, options)
		if conn == nil {
			return
		}
		plain := conn.Conn()
		// With TLS, close only the underlying connection. Closing a tls.Conn would write to it,
		// perhaps after the engine has stopped.
		if secure, ok := plain.(*tls.Conn); ok {
			plain = secure.NetConn()
		}
		defer plain.Close()
		defer closeAtEnd(ctx, &in.tasks, plain)()
		in.tell(wire.InLost, number, []byte(explain(s.read(conn.Frontend()))))
	})
}

// logIn connects to PostgreSQL, and tells the engine whether the login has succeeded. It returns nil
// after a failure.
func (s *session) logIn(
	ctx context.Context, reachTime time.Duration, options []wire.Field,
) *pgconn.PgConn {
	config, err := configureLogin(options)
	if err != nil {
		login := wire.Writer{}.Text(wire.Find(options, "user")).Flag(false)
		s.in.tell(wire.InNoLogin, s.number, login, describeFault(err))
		return nil
	}
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if reachTime > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, reachTime)
			defer cancel()
		}
		conn, err := dial(ctx, &s.in.tasks, network, address)
		if err != nil {
			return nil, err
		}
		return conn, nil
	}
	// Send false for the flag used_password, because pgconn does not report whether it has used a
	// password. After a failed login, the engine infers that flag from the SQLSTATE.
	role := wire.Writer{}.Text(config.User).Flag(false)
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		s.in.tell(wire.InNoLogin, s.number, role, describeLoginFault(err))
		return nil
	}
	s.conn.Store(conn)
	s.in.tell(wire.InLogin, s.number, role.Number(conn.PID()))
	return conn
}

// ---- to the server ----

func (s *session) send(messages ...pgproto3.FrontendMessage) {
	conn := s.conn.Load()
	if conn == nil {
		return
	}
	data := s.buffer[:0]
	for _, message := range messages {
		var err error
		if data, err = message.Encode(data); err != nil {
			s.in.tell(wire.InLost, s.number, []byte(err.Error()))
			return
		}
	}
	_, _ = conn.Conn().Write(data) // If the connection is broken, session.read reports that.
	if cap(data) <= readSize {
		s.buffer = data
	}
}

func (s *session) sendStatement(order wire.Reader) {
	parse := pgproto3.Parse{Query: order.Text()}
	bind := pgproto3.Bind{ResultFormatCodes: []int16{int16(order.Number())}}
	for len(order) > 0 {
		parse.ParameterOIDs = append(parse.ParameterOIDs, order.Number())
		bind.ParameterFormatCodes = append(bind.ParameterFormatCodes, int16(order.Number()))
		bind.Parameters = append(bind.Parameters, order.Bytes())
	}
	describe := pgproto3.Describe{ObjectType: 'P'}
	s.send(&parse, &bind, &describe, &pgproto3.Execute{}, &pgproto3.Sync{})
}

// cancel asks the server to cancel the running statement. If that fails, the statement ends when its
// connection closes.
func (s *session) cancel() {
	conn := s.conn.Load()
	if conn == nil {
		return
	}
	s.in.tasks.Go(func() {
		ctx, stop := context.WithTimeout(s.in.ctx, cancelTime)
		defer stop()
		_ = conn.CancelRequest(ctx)
	})
}

// ---- from the server ----

// read returns why the connection has ended.
func (s *session) read(server *pgproto3.Frontend) error {
	var results results
	for {
		message, err := server.Receive()
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return errors.New("the server closed the connection unexpectedly")
		} else if err != nil {
			return err
		}
		switch message := message.(type) {
		case *pgproto3.RowDescription:
			results.beginTable(message.Fields)
		case *pgproto3.DataRow:
			results.addRow(message.Values)
		case *pgproto3.CommandComplete, *pgproto3.EmptyQueryResponse:
			results.complete()
		case *pgproto3.ErrorResponse:
			if message.SeverityUnlocalized == "FATAL" || message.SeverityUnlocalized == "PANIC" {
				return errors.New(formatReport(message))
			}
			results.fail(message)
		case *pgproto3.ReadyForQuery: // Only now has the server committed.
			status := wire.Writer{}.Number(uint32(message.TxStatus))
			s.in.tell(wire.InAnswer, s.number, status, results.take())
		case *pgproto3.NoticeResponse:
			report := appendReport(nil, (*pgproto3.ErrorResponse)(message))
			s.in.tell(wire.InNotice, s.number, report)
		case *pgproto3.NotificationResponse:
			s.in.tell(wire.InNotification, s.number, []byte(message.Payload))
		}
	}
}
