package driver

import (
	"io"
	"sync"

	"idem.invalid/middleware/idem/internal/wire"
)

// One goroutine hashes all request bodies. A large body is sent to it in pieces of this size, so that
// other requests can be served in between.
const pieceSize = 256 << 10

// buffers holds the memory in which messages are encoded.
var buffers = sync.Pool{New: func() any { return new(wire.Writer) }}

// An Exchange is the conversation with Idem's engine about one request or job.
type Exchange struct {
	channel   *Channel
	route     *Route
	logger    Logger
	number    uint32
	isCounted bool // The exchange belongs to a request or job.

	// Replies delivers, in this order: an optional wire.ReplyAsk, a wire.ReplyExecute if the work
	// may run, and the reply that ends the exchange.
	Replies chan *Reply

	// The channel's lock guards these.
	hasExecuted  bool
	isUnrecorded bool // the store has failed to record the outcome
	latest       *Reply
	onInterrupt  func(*Reply)
}

// newExchange creates an Exchange for an admin request, or for a query of stats or metrics.
func (c *Channel) newExchange(route *Route, logger Logger) *Exchange {
	x := &Exchange{channel: c, route: route, logger: logger, Replies: make(chan *Reply, 1)}
	c.add(x)
	return x
}

// Begin claims the key of a request or job.
func (c *Channel) Begin(route *Route, logger Logger, request *Request) *Exchange {
	x := &Exchange{
		channel:   c,
		route:     route,
		logger:    logger,
		isCounted: true,
		Replies:   make(chan *Reply, 3),
	}
	c.counters.InFlight.Add(1)
	c.add(x)
	kind, body := uint32(wire.MessageBegin), request.Body
	buffer := buffers.Get().(*wire.Writer)
	start := request.appendHead(append((*buffer)[:0], route.encoded...))
	if request.BodyStart != nil {
		c.uploadMu.Lock()
		defer c.uploadMu.Unlock()
		c.instance.Send(kind, x.number, start.Number(wire.PieceMore).Bytes(nil))
		kind, start = wire.MessageBody, start[:0]
		if err := x.sendPieces(request.BodyStart); err != nil {
			logger.Log("not-sent", "A request has failed before its execution, because the "+
				"temporary file of its body cannot be read: "+err.Error()+". Check the disk.", "")
			x.Command(wire.CommandWithdraw)
			return x
		}
	}
	for ; len(body) > pieceSize; body = body[pieceSize:] {
		c.instance.Send(kind, x.number, start.Number(wire.PieceMore).Bytes(nil), body[:pieceSize])
		kind, start = wire.MessageBody, start[:0]
	}
	start = start.Number(wire.PieceLast).Bytes(request.Unpacked)
	c.instance.Send(kind, x.number, start, body)
	recycle(buffer, start)
	return x
}

// sendPieces sends a part of the request's body that is not its end.
func (x *Exchange) sendPieces(part *io.SectionReader) error {
	head, piece := wire.Writer{}.Number(wire.PieceMore).Bytes(nil), make([]byte, pieceSize)
	for left := part.Size(); left > 0; left -= int64(len(piece)) {
		piece = piece[:min(left, pieceSize)]
		if _, err := io.ReadFull(part, piece); err != nil {
			return err
		}
		x.channel.instance.Send(wire.MessageBody, x.number, head, piece)
	}
	return nil
}

// Get sends a request to the admin API.
func (c *Channel) Get(route *Route, path string) *Exchange {
	x := c.newExchange(route, c.logger)
	request := wire.Writer{}.Text("GET\x00").Text(path + "\x00").Text("\x00").Text("\x00")
	c.instance.Send(wire.MessageAdmin, x.number, request)
	return x
}

// Query sends wire.MessageStats or wire.MessageMetrics.
func (c *Channel) Query(route *Route, message uint32) *Exchange {
	x := c.newExchange(route, c.logger)
	x.Command(message)
	return x
}

func recycle(buffer *wire.Writer, used wire.Writer) {
	if cap(used) <= pieceSize {
		*buffer = used
	}
	buffers.Put(buffer)
}

// Command sends one of the commands that have no values, such as wire.CommandLeave.
func (x *Exchange) Command(command uint32) { x.channel.instance.Send(command, x.number) }

// Watch registers onInterrupt, which is called if a reply arrives while the work still runs. That reply
// reports a timeout (wire.ReplyLate), closes a stream whose client has left (wire.ReplyClose), or ends
// the Exchange. onInterrupt must not block, or call a method of Channel. Register it only after
// wire.ReplyExecute.
func (x *Exchange) Watch(onInterrupt func(*Reply)) {
	x.channel.mu.Lock()
	defer x.channel.mu.Unlock()
	x.onInterrupt = onInterrupt
	if onInterrupt != nil && x.latest.Kind != wire.ReplyExecute {
		onInterrupt(x.latest)
	}
}

// Respond sends a response to the engine, and returns the engine's next reply. The response comes from
// a handler, or from the function given to Ask. Respond first unregisters the callback given to Watch.
func (x *Exchange) Respond(response *Response) *Reply {
	if x.route.judgesBodies && hasCoding(response.Fields) {
		response.unpacked = Unpack(response.Body, x.route.MaxResponse)
	}
	return x.settle(wire.CommandRespond, len(response.Body), response.appendTo)
}

// Finish is like Respond, for a job.
func (x *Exchange) Finish(result *Result) *Reply {
	return x.settle(wire.MessageResult, len(result.Value), result.appendTo)
}

func (x *Exchange) settle(kind uint32, size int, encode func(wire.Writer) wire.Writer) *Reply {
	x.Watch(nil)
	entered := x.enterLane(size)
	defer x.leaveLane(entered, size)
	buffer := buffers.Get().(*wire.Writer)
	message := encode((*buffer)[:0])
	x.channel.instance.Send(kind, x.number, message)
	recycle(buffer, message)
	return <-x.Replies
}

// Retry answers wire.ReplyAsk for an attempt that was not executed, and returns the next reply.
func (x *Exchange) Retry() *Reply {
	x.Command(wire.CommandRetry)
	return <-x.Replies
}

// Withdraw cancels a request or job whose work has not begun, and releases its key. It returns the
// engine's final reply.
func (x *Exchange) Withdraw() *Reply {
	x.Command(wire.CommandWithdraw)
	for {
		if reply := <-x.Replies; reply.IsLast() {
			return reply
		}
	}
}

// Latest returns the reply that has arrived last, or nil.
func (x *Exchange) Latest() *Reply {
	x.channel.mu.Lock()
	defer x.channel.mu.Unlock()
	return x.latest
}

// deliver passes one of the engine's replies to x. The caller must hold x.channel.mu.
func (x *Exchange) deliver(reply *Reply) {
	if x.isCounted {
		x.channel.counters.count(reply, x.latest)
	}
	x.latest = reply
	if x.onInterrupt != nil {
		x.onInterrupt(reply)
	}
	if reply.Kind == wire.ReplyExecute {
		x.hasExecuted = true
	}
	if reply.Kind == wire.ReplyAsk || reply.Kind == wire.ReplyExecute || reply.IsLast() {
		x.Replies <- reply
	}
}
