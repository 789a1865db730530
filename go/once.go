package idem

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

// A Job names one piece of work for [Once].
type Job struct {
	// Queue names the kind of job, such as "ship". Each queue has its own keys, so if you change
	// the name, old messages run again. For the idem command and the Node package, the job's scope
	// has the two parts "jobs" and Queue.
	Queue string

	// Key is the same in every delivery, such as the id of the order. It has up to 255 bytes.
	Key string

	// Input is optional. If a later call has an input whose JSON differs, it fails with
	// [ErrKeyReused].
	Input any
}

const ttlAdvice = "Give With or Open the option TTL, with a longer time than the job's queue or sender " +
	"can redeliver, such as idem.TTL(30*24*time.Hour). If the same key must run again later, as in a " +
	"weekly digest, choose less than that interval, or put the period into the key."

var errGivenUp = errors.New("idem: the work has exceeded its timeout, or Idem was closed")

// Once runs work at most once for the job's key, and returns its result to every call. While work runs,
// other calls wait for it, for at most the time that [Wait] sets.
//
// A job has no default ttl, so Once fails unless i has the option [TTL]. After that time, the same key
// runs again.
//
// The result is stored as JSON, or as it is if T is []byte. Even the first call gets a result that was
// decoded from the JSON, so unexported fields are always empty, and a number in an interface is a
// float64.
//
// If work returns an error, Once returns it. Idem cannot know what was done before the error, so
// later calls fail with [ErrInDoubt], unless the error wraps [ErrNotExecuted]. A panic also leaves the
// key in doubt. With [Repeatable], the next call runs work again instead.
//
// Before Once fails, it waits up to a second for Idem's log, so that log.Fatal loses no alert.
//
// To write rows, use [OnceTx]. If work writes in its caller's transaction, the job stays done after a
// rollback.
//
// work gets a child of ctx, so use [context.WithoutCancel] if a shutdown or a client's hang-up
// should not interrupt it.
//
// If Once does not call work, any error is an [*Error], the error of ctx, or a report of a mistake in
// the call.
func Once[T any](
	ctx context.Context, i *Idem, job Job, work func(context.Context) (T, error),
) (T, error) {
	isNested := isInTransaction(ctx)
	return runJob(ctx, i, i.jobs, job, func(ctx context.Context, run *jobRun) (T, driver.Result, error) {
		if isNested {
			run.route.logger.warnByRow("JOB_IN_TRANSACTION", "", nil)
		}
		result, err := work(ctx)
		if err != nil {
			return result, driver.Result{}, err
		}
		result, ending, err := encodeResult(result)
		// The result cannot be stored. Only warn, because the work itself has succeeded.
		if err != nil {
			run.route.logger.warnByRow("RESULT_NOT_KEPT", "", err)
		}
		return result, ending, nil
	})
}

// A jobWork returns its result in two forms: as a T for the caller, and encoded for the engine.
type jobWork[T any] func(context.Context, *jobRun) (T, driver.Result, error)

func runJob[T any](
	ctx context.Context, i *Idem, findRoute func() (*route, error), job Job, work jobWork[T],
) (T, error) {
	hasSucceeded := false
	defer func() {
		// After an error or a panic, the program may exit without Close, as with log.Fatal.
		if !hasSucceeded {
			i.store.warnings.waitBriefly()
		}
	}()
	result, err := settleJob(ctx, i, findRoute, job, work)
	hasSucceeded = err == nil
	return result, err
}

func settleJob[T any](
	ctx context.Context, i *Idem, findRoute func() (*route, error), job Job, work jobWork[T],
) (T, error) {
	var result, zero T
	r, err := findRoute()
	if err != nil {
		return zero, fmt.Errorf("idem: %w", err)
	}
	if _, hasTTL := r.Layers["ttl"]; !hasTTL {
		return zero, fmt.Errorf("idem: the job %q has no ttl. %s", job.Queue, ttlAdvice)
	}
	var t trail
	defer i.store.report(ctx, r, &t, Result{Job: job.Queue})
	run, err := i.claimJob(ctx, r, job, &t)
	if err != nil {
		return zero, err
	}
	defer i.store.leave()
	reply := run.verdict
	if reply.Kind == wire.ReplyExecute || reply.Kind == wire.ReplyPass {
		var ending driver.Result
		reply, err = run.execute(ctx, func(ctx context.Context) (_ driver.Result, err error) {
			result, ending, err = work(ctx, run)
			return ending, err
		})
		// Prefer a recorded result to the error: a commit can succeed although the database's
		// confirmation is lost.
		hasValue := reply.Answer == wire.AnswerJson || reply.Answer == wire.AnswerBytes
		isCommitted := r.hasTransaction && hasValue
		if err != nil && !isCommitted {
			return zero, err
		}
		// A transaction gets its own record back, which encodeResult has already decoded.
		isDecoded := err == nil && reply.Answer == wire.AnswerJson && bytes.Equal(reply.Body, ending.Value)
		if reply.Kind == wire.ReplyPass || reply.Answer == wire.AnswerOwn || isDecoded {
			return result, nil
		}
	}
	return readResult[T](reply)
}

// A jobRun holds the state of one call of Once, after the engine has decided whether the job runs.
type jobRun struct {
	route    *route
	exchange *driver.Exchange
	verdict  *driver.Reply
}

// claimJob asks the engine whether the job may run. Unless claimJob returns an error, the caller must
// call i.store.leave.
func (i *Idem) claimJob(ctx context.Context, r *route, job Job, t *trail) (_ *jobRun, err error) {
	if job.Queue == "" {
		return nil, &Error{Code: "scope-missing", Detail: `A job needs a Queue, such as "ship".`}
	}
	request := &driver.Request{Key: driver.Name{job.Key}, Scope: driver.Name{"jobs", job.Queue}}
	if request.Body, err = encodeInput(job.Input); err != nil {
		return nil, fmt.Errorf("idem: the job's Input cannot be compared: %w", err)
	}
	if int64(len(request.Body)) > r.MaxBody {
		return nil, readError(r.TooLarge)
	}
	if ctx.Err() != nil {
		return nil, explainEnd(ctx)
	}
	channel := i.store.enter(ctx)
	if channel == nil {
		t.standIn = r.LostBefore
		return nil, readError(r.LostBefore)
	}
	run := &jobRun{route: r, exchange: channel.Begin(r.Route, r.logger, request)}
	t.exchange = run.exchange
	select {
	case run.verdict = <-run.exchange.Replies:
		if run.verdict.Kind == wire.ReplyAsk {
			run.verdict = r.askAboutJob(ctx, job, run.exchange, run.verdict)
		}
		if run.verdict.IsLast() || ctx.Err() == nil {
			return run, nil
		}
	case <-ctx.Done():
	}
	// ctx has ended. Release the key, because the work would fail at once and leave it in doubt.
	run.exchange.Withdraw()
	i.store.leave()
	return nil, explainEnd(ctx)
}

func encodeInput(input any) ([]byte, error) {
	if input == nil {
		return nil, nil
	}
	data, err := json.Marshal(input)
	if _, encodesItself := input.(json.Marshaler); encodesItself {
		return data, err
	}
	value := reflect.Indirect(reflect.ValueOf(input))
	if string(data) == "{}" && value.Kind() == reflect.Struct {
		fields := reflect.VisibleFields(value.Type())
		if len(fields) > 0 && !slices.ContainsFunc(fields, reflect.StructField.IsExported) {
			return nil, fmt.Errorf("%v has no exported field", value.Type())
		}
	}
	return data, err
}

// execute runs the work, and returns the engine's final reply for the job and the work's error. A panic
// is reported to the engine, and then propagates.
func (run *jobRun) execute(
	ctx context.Context, do func(context.Context) (driver.Result, error),
) (last *driver.Reply, err error) {
	running := &work{}
	if outer := findInRequest[work](ctx, workKey{}); outer != nil {
		running.id, running.outer = outer.id, outer
	}
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, workKey{}, running))
	defer cancel(nil)
	ending := driver.Result{HasFailed: true, ErrorNames: []string{"panic"}}
	last = run.verdict
	if last.Kind == wire.ReplyExecute {
		run.exchange.Watch(func(*driver.Reply) { cancel(errGivenUp) })
		defer func() { last = run.exchange.Finish(&ending) }()
	}
	success, err := do(ctx)
	if err == nil {
		ending = success
		return last, nil
	}
	ending = driver.Result{
		HasFailed:  true,
		IsHarmless: provesNoEffect(err),
		ErrorNames: listTypeNames(err),
	}
	if ending.IsHarmless {
		err = &releasedError{err}
	}
	return last, err
}

// ---- results ----

// encodeResult encodes result, and also returns it decoded again, as later calls will get it. After an
// error, it returns the original result.
func encodeResult[T any](result T) (T, driver.Result, error) {
	if data, isBytes := any(&result).(*[]byte); isBytes {
		return result, driver.Result{IsBytes: true, Value: append([]byte{}, *data...)}, nil
	}
	var kept T
	data, err := json.Marshal(result)
	if err == nil {
		err = json.Unmarshal(data, &kept)
	}
	if err != nil {
		return result, driver.Result{}, fmt.Errorf("the job's result cannot be stored: %w", err)
	}
	return kept, driver.Result{Value: data}, nil
}

func readResult[T any](reply *driver.Reply) (T, error) {
	var result, zero T
	if reply.Answer == wire.AnswerError {
		return zero, readError(reply)
	}
	if data, isBytes := any(&result).(*[]byte); isBytes {
		// Copy the body, because another reply may use the same slice.
		*data = slices.Clone(reply.Body)
	} else if len(reply.Body) > 0 {
		if err := json.Unmarshal(reply.Body, &result); err != nil {
			detail := fmt.Sprintf("The job is done, but its record cannot be decoded as %v: %v. "+
				"The key's id is %s.",
				reflect.TypeFor[T](), err, reply.ID)
			return zero, &Error{Code: "response-not-kept", Detail: detail, ID: reply.ID}
		}
	}
	return result, nil
}

// ---- errors ----

func readError(reply *driver.Reply) error {
	return &Error{Code: wire.Find(reply.Fields, "code"), Detail: string(reply.Body), ID: reply.ID}
}

// A releasedError wraps the error of a job that had no effect, and whose key was released. An outer job
// that returns this error may still have had an effect.
type releasedError struct{ error }

func (e *releasedError) Unwrap() error { return e.error }

func unwrap(err error) []error {
	// Try WrappedErrors first, because the Unwrap of such an error list shows only one member.
	if list, ok := err.(interface{ WrappedErrors() []error }); ok {
		return list.WrappedErrors()
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return joined.Unwrap()
	}
	if inner := errors.Unwrap(err); inner != nil {
		return []error{inner}
	}
	return nil
}

// provesNoEffect is like errors.Is(err, ErrNotExecuted), with three differences. An error from a nested
// job never matches. A list of errors matches only if all its members do. Is methods are ignored,
// because those of some lists accept a single matching member.
func provesNoEffect(err error) bool {
	if _, isOfInnerJob := err.(*releasedError); isOfInnerJob {
		return false
	}
	if err == ErrNotExecuted {
		return true
	}
	inner := unwrap(err)
	// If fmt.Errorf wraps ErrNotExecuted together with other errors, the others need not match.
	if findType(err).PkgPath() == "fmt" && slices.Contains(inner, ErrNotExecuted) {
		return true
	}
	lacksProof := func(each error) bool { return each == nil || !provesNoEffect(each) }
	return len(inner) > 0 && !slices.ContainsFunc(inner, lacksProof)
}

func findType(err error) reflect.Type {
	kind := reflect.TypeOf(err)
	if kind.Kind() == reflect.Pointer {
		return kind.Elem()
	}
	return kind
}

// listTypeNames returns the type names of err and of the errors that it wraps, such as "net.OpError",
// the outermost first. Idem never stores an error's message, because it can hold secrets.
func listTypeNames(err error) (names []string) {
	if err == nil {
		return nil
	}
	kind := findType(err)
	isPlain := kind.PkgPath() == "errors" || kind.PkgPath() == "fmt"
	if !isPlain && kind != reflect.TypeFor[releasedError]() {
		names = append(names, kind.String())
	}
	for _, inner := range unwrap(err) {
		names = append(names, listTypeNames(inner)...)
	}
	return names
}
