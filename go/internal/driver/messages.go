package driver

import (
	"bytes"
	"io"
	"time"

	"idem.invalid/middleware/idem/internal/wire"
)

// A Reply is a message from the engine. A Kind of wire.ReplyPass or above marks the final reply for a
// request or job.
type Reply struct {
	Kind            uint32
	Attempt, Status int
	// For wire.ReplyWarn, IsRepeat marks a repeated warning. For wire.ReplyReplace, it says to
	// reuse the body of the previous wire.ReplyReplace.
	IsRepeat         bool
	HasWaited        bool   // The reply ends a duplicate's wait.
	Answer           uint32 // The kind of result that a job's caller gets, such as wire.AnswerJson.
	Result           uint32 // An index of Results.
	ID, Code, Reason string
	Fields, Trailers []wire.Field
	Coding           string
	lastEvent        string // With a Coding, the id of the last event that the client has.
	Body             []byte
	Problem          []byte // If Body is a page with one of Idem's errors, this is that error as JSON.
}

// readReply keeps no pointer into the message.
func readReply(kind uint32, message wire.Reader) *Reply {
	r := &Reply{Kind: kind}
	const hasWaited = 256 // is added to the outcome; see REPLACE in src/host/channel.h
	r.Attempt, r.HasWaited, r.Status = int(message.Number()), message.Number() >= hasWaited, int(message.Number())
	r.IsRepeat, r.Answer, r.Result = message.Flag(), message.Number(), message.Number()
	r.ID, r.Code, r.Reason = message.Text(), message.Text(), message.Text()
	r.Fields, r.Coding = message.Fields(), message.Text()
	if r.Coding != "" {
		r.lastEvent = message.Text()
	}
	r.Body = bytes.Clone(message.Bytes())
	r.Trailers, r.Problem = message.Fields(), bytes.Clone(message.Bytes())
	return r
}

// IsLast reports whether the reply ends its exchange.
func (r *Reply) IsLast() bool { return r.Kind >= wire.ReplyPass }

// A Name is a scope or a key, in one or more parts. It is nil if the application has not supplied that
// scope or key.
type Name []string

func (n Name) appendTo(w wire.Writer) wire.Writer {
	if n == nil {
		return w.Number(wire.NameNone)
	}
	if len(n) > 1 {
		w = w.Number(wire.NameList).Count(len(n))
	}
	for _, part := range n {
		w = w.Number(wire.NameText).Text(part)
	}
	return w
}

// A Request describes a new request or job to the engine. For a job, only Key, Scope and Body are set.
type Request struct {
	Line                    string // the method, a space and the target
	Key                     Name
	Scope, FormerScope      Name
	IsVerified, WasVerified bool // whether a login has checked Scope and FormerScope, respectively
	Peer                    string
	Arrival                 time.Time // at the server; the zero time if it is unknown
	Fields                  []wire.Field
	BodyStart               *io.SectionReader // nil, or what precedes Body
	Body                    []byte
	Unpacked                []byte // the body without its content coding, or nil
}

func encodeTrust(isVerified bool) uint32 {
	if isVerified {
		return wire.TrustsVerified
	}
	return wire.TrustsAny
}

// appendHead appends the request's head (everything but the body), preceded by the head's length.
func (r *Request) appendHead(w wire.Writer) wire.Writer {
	lengthAt := len(w)
	w = r.Key.appendTo(w.Number(0).Text(r.Line))
	// The protocol's fields "operation", "label" and "user" are not used in Go.
	w = w.Number(wire.NameNone).Bytes(nil).Text("")
	w = r.Scope.appendTo(w).Number(encodeTrust(r.IsVerified))
	w = r.FormerScope.appendTo(w).Number(encodeTrust(r.WasVerified))
	w = w.Text(r.Peer).Fields(r.Fields)
	if !r.Arrival.IsZero() {
		arrivedMs := r.Arrival.UnixMilli()
		w = w.Number(uint32(arrivedMs)).Number(uint32(arrivedMs >> 32))
	}
	w.Patch(lengthAt, uint32(len(w)-lengthAt-4))
	return w
}

// A Response is what a handler has written.
type Response struct {
	Status          int // 0 if there is no response
	HasEnded        bool
	Size            int64
	Outcome         string // overrules the status, unless it is empty
	Body            []byte // nil if it exceeds max_response
	Fields, Earlier []wire.Field
	Trailers        []wire.Field
	unpacked        []byte
}

func (r *Response) appendTo(w wire.Writer) wire.Writer {
	w = w.Count(r.Status).Flag(r.HasEnded).Flag(false)
	w = w.Number(uint32(r.Size)).Number(uint32(r.Size >> 32))
	w = w.Text(r.Outcome).Text("").Bytes(r.Body)
	return w.Fields(r.Fields).Fields(r.Earlier).Fields(r.Trailers).Bytes(r.unpacked)
}

// A Result is what the work of a job has ended with.
type Result struct {
	HasFailed, IsHarmless, IsBytes bool
	Value                          []byte   // nil if the result cannot be encoded
	ErrorNames                     []string // the error's type names, the most useful first
}

func (r *Result) appendTo(w wire.Writer) wire.Writer {
	w = w.Flag(r.HasFailed).Flag(false).Flag(r.IsHarmless).Flag(r.IsBytes).Bytes(r.Value)
	for _, name := range r.ErrorNames {
		w = w.Text(name)
	}
	return w
}
