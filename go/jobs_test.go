package idem_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

func TestResultsOfEachKindAreKept(t *testing.T) {
	i, _ := open(t, "memory:")
	job := newJob()
	for _, given := range [][]byte{{0, 255}, nil} {
		expect(t, describe(idem.Once(t.Context(), i, job, returning(given, nil))), "[0 255]")
	}
	job = newJob()
	for _, given := range []*label{nil, {}} {
		expect(t, describe(idem.Once(t.Context(), i, job, returning(given, nil))), "<nil>")
	}
	job = newJob()
	expect(t, list(run(t, i, job, "text", nil), describe(idem.Once(t.Context(), i, job, returning(1, nil)))), list("text", "response-not-kept"))
}

func TestRacingJobsRunOnce(t *testing.T) {
	i, _ := open(t, "memory:")
	job, results := newJob(), make([]int32, 20)
	var runs atomic.Int32
	var racers sync.WaitGroup
	for n := range results {
		racers.Go(func() {
			results[n] = must(idem.Once(t.Context(), i, job, func(context.Context) (int32, error) {
				await(t, "all duplicates to wait", func() bool { return i.Stats(t.Context()).Waiters == int64(len(results)-1) })
				return runs.Add(1), nil
			}))
		})
	}
	racers.Wait()
	expect(t, results, slices.Repeat([]int32{1}, len(results)))
}

func TestAResultThatCannotBeKeptReachesOnlyItsFirstCaller(t *testing.T) {
	i, said := open(t, "memory:", idem.MaxResponse(10))
	job := newJob()
	expect(t, list(run(t, i, job, "a long result", nil), run(t, i, job, "", nil)), list("a long result", "response-not-kept"))
	job = newJob()
	reader := io.Reader(strings.NewReader(""))
	expect(t, list(must(idem.Once(t.Context(), i, job, returning(reader, nil))) == reader, run(t, i, job, "", nil)), list(true, "response-not-kept"))
	said.await(t, "code=result-not-kept")
}

func TestAJobIsNamedByItsQueueKeyAndInput(t *testing.T) {
	i, _ := open(t, "memory:", idem.MaxBody(100))
	job := idem.Job{Queue: "ship", Key: "1", Input: label{Number: "7", Cents: 1 << 60}}
	expect(t, run(t, i, job, "first", nil), "first")
	job.Input = map[string]any{"Cents": int64(1 << 60), "Number": "7"}
	expect(t, run(t, i, job, "again", nil), "first")
	job.Input = label{Number: "7", Cents: 1<<60 + 1}
	_, err := idem.Once(t.Context(), i, job, returning("", nil))
	expect(t, list(errors.Is(err, idem.ErrKeyReused), errors.Is(err, idem.ErrTryLater), errors.Is(err, idem.ErrInDoubt)), list(true, false, false))
	for wanted, job := range map[string]idem.Job{
		"other": {Queue: "bill", Key: "1"}, "key-missing": {Queue: "ship"}, "scope-missing": {Key: "1"},
		"key-invalid": {Queue: "ship", Key: strings.Repeat("x", 256)}, "name-invalid": {Queue: "ship", Key: fmt.Sprint("order-", nil)},
		"body-too-large": {Queue: "ship", Key: "2", Input: strings.Repeat("x", 100)},
		"error: idem: the job's Input cannot be compared: json: unsupported type: func()":          {Queue: "ship", Key: "2", Input: func() {}},
		"error: idem: the job's Input cannot be compared: struct { id int } has no exported field": {Queue: "ship", Key: "2", Input: &struct{ id int }{}},
	} {
		expect(t, run(t, i, job, "other", nil), wanted)
	}
}

type tags struct{ names map[string]bool }

func (t tags) MarshalJSON() ([]byte, error) { return json.Marshal(t.names) }

func TestAnInputThatEncodesItselfMayBeEmpty(t *testing.T) {
	i, _ := open(t, "memory:")
	expect(t, run(t, i, idem.Job{Queue: "ship", Key: "1", Input: tags{map[string]bool{}}}, "sent", nil), "sent")
}

func TestAnErrorLeavesADoubtThatNamesOnlyItsType(t *testing.T) {
	i, _ := open(t, "memory:")
	job, failure := newJob(), fmt.Errorf("with a secret: %w", &net.OpError{Err: io.EOF})
	_, first := idem.Once(t.Context(), i, job, returning("", failure))
	_, later := idem.Once(t.Context(), i, job, returning("", nil))
	expect(t, len(later.(*idem.Error).ID), 64)
	expect(t, list(first == failure, errors.Is(later, idem.ErrInDoubt), strings.Contains(later.Error(), "threw net.OpError"), strings.Contains(later.Error(), "secret")),
		list(true, true, true, false))
}

func TestAPanicGoesOnAndLeavesADoubt(t *testing.T) {
	i, _ := open(t, "memory:")
	job := newJob()
	defer func() {
		expect(t, list(recover(), run(t, i, job, "again", nil)), list("as the test says", "outcome-unknown"))
	}()
	idem.Once(t.Context(), i, job, func(context.Context) (int, error) { panic("as the test says") })
}

func TestErrNotExecutedLetsTheJobRunAgain(t *testing.T) {
	i, _ := open(t, "memory:")
	job := newJob()
	_, err := idem.Once(t.Context(), i, job, returning("", fmt.Errorf("%w: %w", idem.ErrNotExecuted, io.EOF)))
	expect(t, list(errors.Is(err, idem.ErrNotExecuted), errors.Is(err, io.EOF), run(t, i, job, "again", nil)), list(true, true, "again"))
}

func TestErrNotExecutedOfAnInnerJobDoesNotReleaseTheOuter(t *testing.T) {
	i, _ := open(t, "memory:")
	_, inner := idem.Once(t.Context(), i, newJob(), returning("", idem.ErrNotExecuted))
	for failure, wanted := range map[error]string{fmt.Errorf("mailing: %w", inner): "outcome-unknown", fmt.Errorf("%w: %w", idem.ErrNotExecuted, inner): "again"} {
		job := newJob()
		run(t, i, job, "", failure)
		expect(t, run(t, i, job, "again", nil), wanted)
	}
}

// An errorList is like that of hashicorp/go-multierror: errors.Is matches it if one of its members matches.
type errorList struct{ members []error }

func (*errorList) Error() string          { return "several errors" }
func (l *errorList) Is(target error) bool { return errors.Is(errors.Join(l.members...), target) }

// tries is like the error of avast/retry-go, which unwraps to its last try.
type tries struct{ all []error }

func (*tries) Error() string            { return "all tries have failed" }
func (t *tries) Unwrap() error          { return t.all[len(t.all)-1] }
func (t *tries) WrappedErrors() []error { return t.all }

func TestEachOfSeveralFailuresMustProveThatNothingWasDone(t *testing.T) {
	i, _ := open(t, "memory:")
	harmless := fmt.Errorf("%w: %w", idem.ErrNotExecuted, io.EOF)
	for failure, wanted := range map[error]string{
		errors.Join(io.EOF, harmless): "outcome-unknown", errors.Join(io.EOF, idem.ErrNotExecuted): "outcome-unknown",
		fmt.Errorf("%w, and %w", io.EOF, harmless): "outcome-unknown", fmt.Errorf("both: %w", errors.Join(harmless, idem.ErrNotExecuted)): "again",
		&errorList{[]error{harmless, io.EOF}}: "outcome-unknown", &tries{[]error{io.EOF, harmless}}: "outcome-unknown",
		&tries{[]error{harmless, harmless}}: "again",
	} {
		job := newJob()
		run(t, i, job, "", failure)
		expect(t, run(t, i, job, "again", nil), wanted)
	}
}

func TestTheErrorOfAnotherJobIsNotTakenForOnesOwn(t *testing.T) {
	i, _ := open(t, "memory:")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(&idem.Error{Code: "outcome-unknown"})
	_, err := idem.Once(ctx, i, newJob(), returning("", nil))
	expect(t, list(errors.Is(err, context.Canceled), errors.Is(err, idem.ErrInDoubt)), list(true, false))
}

func TestADuplicateWaitsAsLongAsItsOptionAndItsContextAllow(t *testing.T) {
	i, _ := open(t, "memory:")
	job := newJob()
	release, ended := hold(t, i, job)
	_, err := idem.Once(t.Context(), i.With(idem.Wait(0)), job, returning("", nil))
	expect(t, errors.Is(err, idem.ErrTryLater), true)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = idem.Once(ctx, i.With(idem.Wait(time.Hour)), job, returning("", nil))
	expect(t, errors.Is(err, context.DeadlineExceeded), true)
	release()
	expect(t, list(receive(t, ended), run(t, i, job, "again", nil)), list("held", "held"))
}

func TestAJobHasATimeoutOnlyFromWith(t *testing.T) {
	i, _ := open(t, "memory:", idem.Timeout(100*time.Millisecond))
	release, unlimited := hold(t, i, newJob())
	_, limited := hold(t, i.With(idem.Timeout(200*time.Millisecond)), newJob())
	expect(t, receive(t, limited), "error: context canceled")
	release()
	expect(t, receive(t, unlimited), "held")
}

func TestAJobInheritsNothingThatCouldRunItTwice(t *testing.T) {
	i, _ := open(t, "memory:", idem.Set("in-doubt", "retry"), idem.Contract("double-submit"), idem.User(userID))
	job := newJob()
	run(t, i, job, "", io.EOF)
	expect(t, run(t, i.With(idem.User(userID)), job, "again", nil), "outcome-unknown")
	expect(t, run(t, i.With(idem.Transaction()), job, "again", nil), "error: idem: the option Transaction is only for HTTP guards: give Once an Idem without that option")
	expect(t, run(t, i.With(idem.Required(false)), job, "again", nil), `error: idem: a job has no option "required": remove it`)
	expect(t, run(t, i.With(idem.Set("in-doubt", "retry")), job, "again", nil), "again")
}

func TestAJobHasTheTimesOfOpenButADayToFinish(t *testing.T) {
	i, _ := open(t, "memory:", idem.TTL(time.Hour), idem.Lease(8*time.Second))
	values := must(i.With(idem.Lease(9 * time.Second)).JobSettings())
	expect(t, list(values["ttl"], values["lease"], values["wait"], values["timeout"]), list(3_600_000, 9000, 20_000, 86_400_000))
}

func TestAJobWithoutATTLFailsBeforeItsWork(t *testing.T) {
	i, _ := openWithoutTTL(t, "memory:", idem.Contract("stripe-webhooks")) // The contract's ttl is only for requests.
	b, job := openBank(t, "memory", "sql"), newJob()
	for _, said := range []string{run(t, i, job, "ran", nil), run(t, i.With(idem.Repeatable()), job, "ran", nil), b.runJob(t, i, job, "ran", nil)} {
		if !strings.HasPrefix(said, `error: idem: the job "ship" has no ttl. Give With or Open the option TTL`) {
			t.Error(said)
		}
	}
	expect(t, len(administer(i, "GET", "keys", "").Keys), 0)
	expect(t, run(t, i.With(forADay).With(idem.Wait(0)), job, "first", nil), "first")
}

func TestTheFirstCallGetsItsResultAsItIsStored(t *testing.T) {
	i, _ := open(t, "memory:")
	result := must(idem.Once(t.Context(), i, newJob(), returning(label{Number: "7", secret: "lost"}, nil)))
	expect(t, result, label{Number: "7"})
}
