package idem

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

const (
	unknownLength = -1

	// The engine restarts a handler's timeout when it is told of a write. It is told at most this
	// many times per Timeout period.
	progressPerTimeout = 100

	// A stream is sent in pieces of this size, so that a slow client's progress shows within one
	// long write.
	pieceSize = 64 << 10
)

var errOver = errors.New("idem: the response cannot be changed after the guarded handler has returned")

// A recorder is the ResponseWriter of a guarded handler. It holds the response back until the response
// is stored, except for a stream. It has no Unwrap or Hijack method, because those would let the
// handler bypass the recorder.
type recorder struct {
	route    *route
	exchange *driver.Exchange

	clientCtx  context.Context // ends at a hang-up
	handlerCtx context.Context
	cancel     context.CancelCauseFunc

	// The handler has its own header, because another goroutine may write a 504 to the client's.
	header  http.Header
	earlier []wire.Field // from outer middleware

	// The state of the client's writer before the handler ran. A change can mean that the handler
	// has used that writer directly, through outer middleware.
	outerCookies, ginStatus int
	outerType               string

	sessionCookies []wire.Field // are in the record, and reach the client through Sessions

	dismissals sync.WaitGroup

	mu           sync.Mutex
	client       client
	status       int         // is 0 until the head is complete
	head         http.Header // a copy of header from when status was set
	length, size int64       // the Content-Length, and the bytes written so far
	// body holds the bytes written so far. It becomes nil if the body is too large to keep: see
	// keepsBody.
	body []byte
	// the last byte of a stream with a Content-Length, held back until the store has the response
	finalByte    []byte
	progressAt   time.Time
	stopWatching func() bool // stops watching whether a stream's client hangs up
	isStream     bool        // the response is a stream, even if the client has got a 504 instead
	hasFailed    bool        // a 5xx has followed the head of a success
	isOver       bool
}

// ---- from the handler ----

func (rec *recorder) Header() http.Header { return rec.header }

// WriteHeader drops informational responses, such as 103. A 5xx after a 2xx means that inner middleware
// reports a failure in the middle of the handler's response. The body may then be incomplete.
func (rec *recorder) WriteHeader(status int) {
	if status < 100 || status > 999 {
		panic("invalid WriteHeader code " + strconv.Itoa(status)) // as net/http does
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	hasBegunSuccess := rec.status/100 == 2 && hasBody(rec.status)
	if !rec.isOver && hasBegunSuccess && status >= http.StatusInternalServerError {
		rec.hasFailed = true
	}
	if status >= http.StatusOK {
		_ = rec.completeHead(status)
	}
}

// Write succeeds even if the client has left. It fails once the engine has given up on the handler, as
// after a long timeout, so that an endless stream ends.
func (rec *recorder) Write(data []byte) (int, error) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if err := rec.completeHead(http.StatusOK); err != nil || len(data) == 0 {
		return 0, err
	}
	size := rec.size + int64(len(data))
	switch {
	case !hasBody(rec.status):
		return 0, http.ErrBodyNotAllowed
	case rec.length != unknownLength && size > rec.length:
		return 0, http.ErrContentLength
	case rec.handlerCtx.Err() != nil && context.Cause(rec.handlerCtx) == errGivenUp:
		return 0, errGivenUp
	}
	if size > rec.route.MaxResponse || rec.route.AlwaysStreams || isEventStream(rec.head) {
		rec.beginStream(data)
	}
	// A commit raises the limit, but cannot bring back a start that was dropped.
	if rec.size = size; rec.body == nil || !rec.keepsBody() {
		rec.body = nil
	} else {
		rec.body = append(rec.body, data...)
	}
	if rec.client.got == aStream {
		rec.passOn(data)
		if rec.route.AlwaysStreams {
			rec.flush()
		}
	}
	rec.noteProgress()
	return len(data), nil
}

// keepsBody reports whether the body is small enough to keep in memory. The limit is MaxResponse, plus
// the size of any body that a transaction has committed, because the final response replaces that body.
func (rec *recorder) keepsBody() bool {
	excess := rec.size - rec.route.MaxResponse
	if excess <= 0 {
		return true
	}
	committed := rec.findRecord()
	return committed != nil && excess <= int64(committed.size)
}

func (rec *recorder) noteProgress() {
	if time.Since(rec.progressAt) > rec.route.Timeout/progressPerTimeout {
		rec.progressAt = time.Now()
		rec.exchange.Command(wire.CommandProgress)
	}
}

// Flush makes the response a stream.
func (rec *recorder) Flush() {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	// Do not flush a response that has no body. The client would have the whole response before it
	// is stored.
	if rec.completeHead(http.StatusOK) != nil || !hasBody(rec.status) || rec.length == 0 {
		return
	}
	if rec.beginStream(nil); rec.client.got == aStream {
		rec.flush()
	}
}

// SetWriteDeadline is for [http.ResponseController], by which a long stream lifts the server's
// WriteTimeout.
func (rec *recorder) SetWriteDeadline(deadline time.Time) error {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if rec.isOver {
		return errOver
	}
	return http.NewResponseController(rec.client.ResponseWriter).SetWriteDeadline(deadline)
}

// SetReadDeadline has no effect, because the guard has read the body.
func (rec *recorder) SetReadDeadline(time.Time) error { return nil }

// EnableFullDuplex has no effect, because the guard has read the body.
func (rec *recorder) EnableFullDuplex() error { return nil }

// CloseNotify exists for Gin's Stream. It fires when the handler's context ends, not when the client
// hangs up.
func (rec *recorder) CloseNotify() <-chan bool { return notifyOfEnd(rec.handlerCtx) }

func notifyOfEnd(ctx context.Context) <-chan bool {
	closed := make(chan bool, 1)
	context.AfterFunc(ctx, func() { closed <- true })
	return closed
}

// completeHead freezes the response's status and header. Only the first call has an effect. It returns
// an error if the handler has already returned.
func (rec *recorder) completeHead(status int) error {
	if rec.isOver {
		rec.route.logger.Warn("not-sent", "A response was written after the guarded handler had "+
			"returned, so it was neither recorded nor sent. Write it before the handler returns, "+
			"also for an error.", nil)
		return errOver
	}
	if rec.status == 0 {
		rec.status, rec.head, rec.length = status, rec.header.Clone(), unknownLength
		// Copy any new cookies from the client's writer. Session middleware can keep that
		// writer, and set the handler's cookies on it.
		if rec.client.got == nothing {
			lines := rec.client.Header()["Set-Cookie"]
			for _, line := range lines[min(rec.outerCookies, len(lines)):] {
				rec.head.Add("Set-Cookie", line)
			}
		}
		if lines := rec.head["Content-Length"]; len(lines) > 0 {
			if length, err := strconv.ParseInt(lines[0], 10, 64); err == nil && length >= 0 {
				rec.length = length
			}
		}
	}
	return nil
}

func isEventStream(head http.Header) bool {
	mediaType, _, _ := strings.Cut(findFirst(head, "Content-Type"), ";")
	return strings.EqualFold(strings.TrimSpace(mediaType), "text/event-stream")
}

// chooseType detects a missing Content-Type as net/http would, so that a replay has the same type.
// start is the beginning of the body.
func (rec *recorder) chooseType(start []byte) {
	if _, isSet := rec.head["Content-Type"]; isSet {
		return
	}
	rec.head["Content-Type"] = nil
	// Skip the detection if the handler has encoded the body. A Content-Encoding from outer
	// middleware does not count, because it is applied later.
	if len(start) > 0 && rec.head.Get(contentEncoding) == wire.Find(rec.earlier, contentEncoding) {
		rec.head["Content-Type"] = []string{http.DetectContentType(start)}
	}
}

// ---- streams ----

// beginStream sends the head and the body so far, unless the client has already got a 504. next is the
// data that is about to be written, for detecting the Content-Type.
func (rec *recorder) beginStream(next []byte) {
	if rec.isStream {
		return
	}
	rec.isStream = true
	if rec.client.got == anAnswer {
		rec.linger()
		return
	}
	const sniffedSize = 512
	held := rec.body[:min(len(rec.body), sniffedSize)]
	rec.chooseType(slices.Concat(held, next[:min(len(next), sniffedSize)]))
	rec.client.got = aStream
	rec.client.sendHead(rec.status, rec.head, nil)
	rec.stopWatching = context.AfterFunc(rec.clientCtx, rec.linger)
	rec.passOn(rec.body)
}

// passOn sends data to the client. rec.size must already include data.
func (rec *recorder) passOn(data []byte) {
	if last := len(data) - 1; last >= 0 && rec.size == rec.length {
		data, rec.finalByte = data[:last], []byte{data[last]}
	}
	for piece := range slices.Chunk(data, pieceSize) {
		if hasJustLeft := rec.client.send(piece); hasJustLeft {
			rec.linger()
		}
		rec.noteProgress()
	}
}

func (rec *recorder) flush() {
	if hasJustLeft := rec.client.flush(); hasJustLeft {
		rec.linger()
	}
}

// linger tells the engine that the stream has no client any more. The stream may then go on only for
// the time in the setting "linger".
func (rec *recorder) linger() { rec.exchange.Command(wire.CommandLinger) }

// ---- the run ----

func (rec *recorder) run(handler http.Handler, r *http.Request) {
	isHTTP1 := r.ProtoMajor < 2
	rec.outerCookies = len(rec.header["Set-Cookie"])
	rec.outerType = findFirst(rec.header, "Content-Type")
	if w, isGins := rec.client.ResponseWriter.(ginWriter); isGins {
		rec.ginStatus = w.Status()
	}
	rec.exchange.Watch(func(reply *driver.Reply) { rec.interrupt(reply, isHTTP1) })
	hasReturned := false
	defer func() {
		if hasReturned {
			return
		}
		reason := recover() // The reason is nil after runtime.Goexit.
		rec.settlePanic(reason == http.ErrAbortHandler)
		if reason != nil {
			// Panic again while the handler's frames are still on the stack, so that outer
			// middleware or the server logs them.
			panic(reason)
		}
	}()
	handler.ServeHTTP(rec, r)
	hasReturned = true
	rec.settle()
}

// interrupt handles a reply that arrives while the handler still runs, such as a timeout. It cancels
// the handler, answers the client, or both. It runs on the engine's goroutine.
func (rec *recorder) interrupt(reply *driver.Reply, isHTTP1 bool) {
	if reply.Kind != wire.ReplyLate {
		rec.cancel(errGivenUp)
	}
	if reply.Kind == wire.ReplyClose {
		return
	}
	rec.dismissals.Go(func() {
		// If a write is under way, assume that the client has stopped reading. Make the write
		// fail, because it blocks the handler.
		if rec.client.isBusy.Load() {
			rec.client.cutOff()
		}
		rec.mu.Lock()
		defer rec.mu.Unlock()
		if !rec.isOver && rec.client.got == nothing {
			rec.client.dismiss(rec.route, reply, isHTTP1)
		}
	})
}

// end stops all other goroutines from using the recorder, so the caller needs no lock afterwards.
func (rec *recorder) end() (hasHead bool) {
	rec.exchange.Watch(nil)
	rec.mu.Lock()
	hasHead = rec.status != 0
	_ = rec.completeHead(http.StatusOK)
	rec.isOver = true
	rec.mu.Unlock()
	rec.dismissals.Wait()
	if rec.stopWatching != nil {
		rec.stopWatching()
	}
	return hasHead
}

func (rec *recorder) settle() {
	hasHead := rec.end()
	if rec.reportBypass(hasHead) {
		rec.exchange.Respond(&driver.Response{})
		return
	}
	rec.chooseType(rec.body)
	trailers := findTrailers(rec.head, rec.header)
	response := &driver.Response{
		Status:   rec.status,
		HasEnded: true,
		Size:     rec.size,
		Body:     rec.body,
		Fields:   listResponseFields(rec.head),
		Earlier:  listRenewed(rec.earlier, rec.head, rec.body),
		Trailers: listTrailers(trailers),
	}
	// If the handler's context has ended, the handler may have stopped in the middle of its stream,
	// or returned without any response.
	if rec.handlerCtx.Err() != nil {
		// After errGivenUp, Write refuses the handler's data.
		wasRefused := context.Cause(rec.handlerCtx) == errGivenUp
		response.HasEnded = hasHead && (rec.size == rec.length || (!rec.isStream && !wasRefused))
	}
	if rec.hasFailed && rec.size != rec.length {
		response.HasEnded = false
	}
	// A handler that has committed its response need not write it. The client then gets the record.
	leavesItToRecord := rec.findRecord() != nil && findWork(rec.handlerCtx).schema != ""
	if !hasHead && (!response.HasEnded || leavesItToRecord) {
		response = &driver.Response{}
	}
	if rec.route.IsForForms && response.HasEnded {
		if !rec.saveSessions() {
			return // The session's middleware has answered the client.
		}
		response.Fields = append(response.Fields, rec.sessionCookies...)
	}
	if response.HasEnded && (rec.size >= rec.length || !hasBody(rec.status)) {
		response.Outcome = rec.route.chooseOutcome(Response{rec.status, rec.head, response.Body})
	}
	findWork(rec.handlerCtx).judgeTransaction(rec.status, response)

	switch last := rec.exchange.Respond(response); {
	case rec.client.got == anAnswer:
	case response.HasEnded && last.Kind == wire.ReplyRelease:
		rec.release(last, trailers)
	case rec.client.got == aStream:
		rec.client.cutOff()
		panic(http.ErrAbortHandler)
	case last.Kind == wire.ReplyRelease:
		rec.route.answer(rec.client.ResponseWriter, rec.route.LostAfter)
	default:
		rec.route.answer(rec.client.ResponseWriter, last)
	}
}

// findRecord returns nil unless a transaction has finished.
func (rec *recorder) findRecord() *record { return findWork(rec.handlerCtx).record.Load() }

// isBypassed reports whether a handler in a transaction has answered through the client's writer
// instead of the recorder. If so, the work must not be committed as a 200.
func (rec *recorder) isBypassed() bool {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.reportBypass(false)
}

// reportBypass warns and returns true if the handler has answered through the client's own writer.
// The recorder then holds an empty 200, which may be a false success.
func (rec *recorder) reportBypass(hasHead bool) bool {
	if rec.status > http.StatusOK || rec.size > 0 || rec.client.got != nothing {
		return false
	}
	// Do not blame the handler if outer middleware has answered a timeout or a hang-up. Return
	// false after the deadline, when that middleware may still be using the writer. Check the clock
	// too, because the middleware's timer can fire before the context's. Also return false after a
	// hang-up, if the handler has set a status.
	ended := rec.clientCtx.Err()
	deadline, hasDeadline := rec.clientCtx.Deadline()
	isLate := ended == context.DeadlineExceeded || (hasDeadline && time.Until(deadline) <= 0)
	if isLate || (ended != nil && hasHead) {
		return false
	}
	w, isGins := rec.client.ResponseWriter.(ginWriter)
	if isGins && !hasHead && (w.Written() || w.Status() != rec.ginStatus) {
		if ended == nil || w.Status() < http.StatusBadRequest {
			rec.route.noteBypass(rec.clientCtx)
		}
		return true
	}
	hasNewType := rec.client.Header().Get("Content-Type") != rec.outerType
	if hasNewType || hasSentHead(rec.client.ResponseWriter) {
		rec.route.logger.Warn("sent-past", outerWriterFix, nil)
		return true
	}
	return false
}

// release sends the handler's response, including its trailers. For a stream, only the held-back last
// byte and the trailers remain to be sent.
func (rec *recorder) release(last *driver.Reply, trailers http.Header) {
	defer rec.client.addFields(trailers)
	if rec.client.got == aStream {
		rec.client.send(rec.finalByte)
	} else {
		for name, values := range trailers {
			// A name with this prefix in the head makes an HTTP/1 server send even a short
			// body in chunks, which trailers need.
			if strings.HasPrefix(name, http.TrailerPrefix) {
				rec.head[name] = values
			}
		}
		cookies := rec.client.sendHead(rec.status, rec.head, last.Fields)
		rec.client.send(rec.body)
		if len(rec.body) == 0 {
			// Give Gin's writer an empty body, as a replay does. Until a write, Gin lets
			// the status change.
			sendBody(rec.client.ResponseWriter, nil)
		}
		if rec.route.IsForForms && len(rec.client.Header()["Set-Cookie"]) > cookies+len(rec.sessionCookies) {
			rec.route.logger.Warn("cookies-unseen", "Middleware outside the guard has set a cookie that "+
				"Idem cannot record, so a second click lacks it. If it saves sessions, give it to "+
				"idem.Sessions, as in idem.Sessions(sessionManager.LoadAndSave)(router). "+
				"Otherwise put it behind the guard.", nil)
		}
	}
}

// settlePanic records a plain 500, because the handler may have had an effect. It leaves the key in
// doubt instead if the response was a stream, or if the panic was http.ErrAbortHandler. A reverse proxy
// panics that way when it loses the rest of a successful response.
func (rec *recorder) settlePanic(isAborted bool) {
	rec.end()
	if rec.client.got == aStream || (isAborted && rec.client.got == nothing) {
		rec.client.cutOff()
	}
	if rec.isStream || isAborted {
		rec.exchange.Respond(&driver.Response{})
		return
	}
	rec.recordFailure()
}

// recordFailure records a plain 500, and sends nothing to the client.
func (rec *recorder) recordFailure() {
	body := []byte(http.StatusText(http.StatusInternalServerError) + "\n")
	response := &driver.Response{
		Status:   http.StatusInternalServerError,
		HasEnded: true,
		Size:     int64(len(body)),
		Body:     body,
		Fields:   []wire.Field{{Name: "Content-Type", Value: "text/plain; charset=utf-8"}},
	}
	findWork(rec.handlerCtx).judgeTransaction(rec.status, response)
	rec.exchange.Respond(response)
}

// listResponseFields returns the header's lines as net/http would send them: without invalid names, and
// with spaces in place of line breaks.
func listResponseFields(header http.Header) []wire.Field {
	var fields []wire.Field
	for name, values := range header {
		if name == "" || strings.ContainsFunc(name, isNotInToken) {
			continue
		}
		for _, value := range values {
			value = strings.Trim(lineJoiner.Replace(value), " \t")
			fields = append(fields, wire.Field{Name: name, Value: value})
		}
	}
	sortFields(fields)
	return fields
}

var lineJoiner = strings.NewReplacer("\r", " ", "\n", " ")

func isNotInToken(c rune) bool {
	switch c {
	case '"', '(', ')', ',', '/', ':', ';', '<', '=', '>', '?', '@', '[', '\\', ']', '{', '}':
		return true
	}
	return c <= ' ' || c > '~'
}
