package idem_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

// nameAbsentStore returns the URI of a Redis that is down.
func nameAbsentStore(t *testing.T) string {
	directory := must(os.MkdirTemp("", "")) // That of t.TempDir is too long for a socket.
	t.Cleanup(func() { os.Remove(directory) })
	return "unix:" + directory + "/absent"
}

func catchPanic(act func()) (message string) {
	defer func() { message = fmt.Sprint(recover()) }()
	act()
	return
}

func TestWrongOptionsAreRefusedWithTheirFix(t *testing.T) {
	uri := nameAbsentStore(t)
	i, _ := open(t, uri)
	for words, options := range map[string][]idem.Option{
		"30ns: give it a unit, as in 30*time.Second": {idem.Wait(30)},
		"the option ttl must be a time":              {idem.TTL(-time.Hour)},
		"the option lease must be a time with its":   {idem.Set("lease", "30")},
		"the option max_body must be":                {idem.MaxBody(-1)},
		"the option tll":                             {idem.Set("tll", "1h")},
		"stripe-webhooks":                            {idem.Contract("stripe-webhook")},
		"use the option Transaction":                 {idem.Set("transaction", "on")},
		`no setting "label" in Go`:                   {idem.Set("label", "on")},
		"give only one option User or Scope":         {idem.User(userID), idem.Scope(userID)},
		"the function of User or Scope is nil":       {idem.User(userID, nil)},
		"an option is nil":                           {nil},
	} {
		_, err := idem.Open(uri, options...)
		for _, said := range []string{fmt.Sprint(err), catchPanic(func() { i.With(options...) })} {
			if !strings.HasPrefix(said, "idem: ") || !strings.Contains(said, words) {
				t.Errorf("%q lacks %q", said, words)
			}
		}
	}
	if said := catchPanic(func() { i.With(idem.Transaction()) }); !strings.Contains(said, "needs a PostgreSQL store") {
		t.Error(said)
	}
	if _, err := idem.Open("memory:", idem.Transaction()); !strings.Contains(fmt.Sprint(err), "pass the option to With") {
		t.Error(err)
	}
	if said := catchPanic(func() { i.Guard(http.NotFoundHandler()) }); !strings.Contains(said, "give Open the option User") {
		t.Error(said)
	}
}

func TestWithLeavesItsIdemAsItIs(t *testing.T) {
	i, said := open(t, "memory:", idem.User(userID), idem.Set("edits", "off"))
	mux := http.NewServeMux()
	mux.Handle("/optional", i.With(idem.Required(false)).Guard(http.NotFoundHandler()))
	mux.Handle("/", i.Guard(http.NotFoundHandler()))
	s := start(t, setup{outer: func(http.Handler) http.Handler { return mux }}, nil)
	optional := s.request("{}", "Idempotency-Key", "")
	optional.URL.Path = "/optional"
	expect(t, list(s.send(optional), s.post("Idempotency-Key", "")), list(404, "400 key-missing"))

	i.With(idem.Set("edits", "off"))
	said.await(t, "code=option-ignored")
	expect(t, strings.Count(said.String(), "\n"), 1)
}

func TestTheOptionsOfWithOverrideThoseOfOpen(t *testing.T) {
	team := idem.User(func(r *http.Request) string { return r.Header.Get("X-Team") })
	s := start(t, setup{options: []idem.Option{idem.Required(false)}, with: []idem.Option{team, idem.Required(true)}}, created)
	expect(t, list(s.post("X-Team", "a"), s.post("X-Team", "b"), s.post("Idempotency-Key", "")), list(201, 201, "400 key-missing"))
}

func TestReplicasRefuseTheMemoryStoreOutsideOfTests(t *testing.T) {
	for _, variable := range []string{"KUBERNETES_SERVICE_HOST", "DYNO"} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, "shop")
			open(t, "memory:")
			byDefault, ifAllowed, _ := strings.Cut(string(must(exec.Command("go", "run", "./testdata/replica").Output())), "\n")
			expect(t, list(strings.Contains(byDefault, variable+" is set"), ifAllowed), list(true, nil))
		})
	}
}

func TestOnlyItsOwnOptionRunsAJobWhileTheStoreIsDown(t *testing.T) {
	pass := idem.Set("store-error", "pass")
	i, _ := open(t, nameAbsentStore(t), pass)
	expect(t, errors.Is(i.Ready(t.Context()), idem.ErrTryLater), true)
	expect(t, list(run(t, i, newJob(), "ran", nil), run(t, i.With(pass), newJob(), "ran", nil)), list("store-unavailable", "ran"))
}

type blockedLog chan struct{}

func (b blockedLog) Write(data []byte) (int, error) {
	<-b
	return len(data), nil
}

func TestALogThatBlocksStallsNoRequest(t *testing.T) {
	blocked := make(blockedLog)
	defer close(blocked)
	s := start(t, setup{options: []idem.Option{idem.Logger(slog.New(slog.NewTextHandler(blocked, nil)))}}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadGateway)
	})
	expect(t, list(s.post(), s.post()), list(502, doubt))
	closed := make(chan error)
	go func() { closed <- s.idem.Close(t.Context()) }()
	expect(t, receive(t, closed), nil)
}

func TestAWarningHasItsCodeAndTheKeysID(t *testing.T) {
	s := start(t, setup{}, func(_ *service, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
	s.post()
	await(t, "the warning", func() bool {
		return regexp.MustCompile(`level=WARN msg="idem: .* code=in-doubt id=[0-9a-f]{64}\n`).MatchString(s.log.String())
	})
}

// ---- closing ----

func TestCloseWaitsForARunningJobAndRefusesANewOne(t *testing.T) {
	i, _ := open(t, "memory:")
	release, ended := hold(t, i, newJob())
	closed := make(chan error)
	go func() { closed <- i.Close(t.Context()) }()
	await(t, "a refusal", func() bool { return run(t, i, newJob(), "new", nil) == "store-unavailable" })
	release()
	expect(t, list(receive(t, ended), receive(t, closed)), list("held", nil))
}

func TestCloseWithAnEndedContextIsNoErrorIfNothingRuns(t *testing.T) {
	i, _ := open(t, "memory:")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	expect(t, list(i.Close(ctx), i.Close(ctx)), list(nil, nil))
}

func TestARequestThatCloseCutsOffGetsIdemsError(t *testing.T) {
	for invitesRetry, with := range map[bool][]idem.Option{false: nil, true: {idem.Repeatable()}} {
		s := start(t, setup{with: with}, func(s *service, _ http.ResponseWriter, _ *http.Request) { <-s.gate })
		first := s.postLater(s.request("{}"))
		s.awaitExecution()
		duplicate := s.postLater(s.request("{}"))
		await(t, "the duplicate", func() bool { return s.idem.Stats(t.Context()).Waiters > 0 })
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		expect(t, errors.Is(s.idem.Close(ctx), context.Canceled), true)
		cut := receive(t, first)
		expect(t, list(cut, cut.Header.Get("Retry-After") != ""), list("502 outcome-unknown", invitesRetry))
		waiting := receive(t, duplicate)
		expect(t, list(waiting, waiting.Header.Get("Retry-After")), list("503 store-unavailable", 1))
		s.openGate()
		s.Close() // It waits for the handler.
	}
}

// ---- transactions in a user's tests ----

func TestTheOptionWithoutExactlyOnceIsReportedInTestsToo(t *testing.T) {
	s := start(t, setup{with: []idem.Option{idem.Transaction()}}, created)
	s.post()
	s.log.await(t, "code=not-finished")
}

func TestATransactionRunsAgainOnlyAfterAnError(t *testing.T) {
	s := start(t, setup{with: []idem.Option{idem.Transaction()}}, func(s *service, w http.ResponseWriter, _ *http.Request) {
		if s.executions.Load() == 1 {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	s.log.expect("code=not-finished")
	expect(t, list(s.post(), s.post(), s.post()), list(500, 200, "200 replayed"))
}
