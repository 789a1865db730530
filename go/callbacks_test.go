package idem_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

func failsFirst(s *service, w http.ResponseWriter, r *http.Request) {
	if s.executions.Load() == 1 {
		w.WriteHeader(http.StatusBadGateway)
	}
	io.Copy(w, r.Body)
}

func TestAskDecidesWhatTheRetryOfADoubtGets(t *testing.T) {
	paid := &idem.Response{Status: 201, Header: http.Header{"Location": {"/7"}}, Body: []byte("paid")}
	for name, each := range map[string]struct {
		found      *idem.Response
		err        error
		gets, body string
		logs       bool
	}{
		"done":          {found: paid, gets: "201 replayed", body: "paid"},
		"no body":       {found: &idem.Response{Status: 200}, gets: "200 replayed"},
		"declined":      {found: &idem.Response{Status: 200, Header: http.Header{"Idempotency-Status": {"402"}}}, gets: "402 replayed"},
		"too large":     {found: &idem.Response{Status: 200, Body: make([]byte, 2<<20)}, gets: "409 response-not-kept"},
		"not done":      {err: fmt.Errorf("no row: %w", idem.ErrNotExecuted), gets: "200", body: "{}"},
		"unknown":       {gets: doubt},
		"failed lookup": {found: &idem.Response{Status: 409}, gets: doubt, logs: true},
		"no status":     {found: &idem.Response{}, gets: doubt, logs: true},
		"error":         {found: paid, err: io.EOF, gets: doubt, logs: true},
		"half a proof":  {err: errors.Join(idem.ErrNotExecuted, io.EOF), gets: doubt, logs: true},
		"panic":         {gets: doubt, logs: true},
	} {
		t.Run(name, func(t *testing.T) {
			asked := make(chan []any, 1)
			ask := idem.Ask(func(r *http.Request, attempt idem.Attempt) (*idem.Response, error) {
				if asked <- list(string(must(io.ReadAll(r.Body))), len(attempt.ID), attempt.Number); name == "panic" {
					panic(idem.ErrNotExecuted)
				}
				return each.found, each.err
			})
			s := start(t, setup{with: []idem.Option{ask}}, failsFirst)
			first, retry := s.post(), s.post()
			expect(t, list(first, retry, receive(t, asked), s.idem.Close(t.Context())), list(502, each.gets, list("{}", 64, 1), nil))
			if retry.StatusCode != http.StatusConflict {
				expect(t, retry.body, each.body)
			}
			expect(t, strings.Contains(s.log.String(), "code=ask-failed"), each.logs)
		})
	}
}

func TestAskIsCanceledAtTheTimeout(t *testing.T) {
	ask := idem.Ask(func(r *http.Request, _ idem.Attempt) (*idem.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	})
	s := start(t, setup{with: []idem.Option{ask, idem.Timeout(100 * time.Millisecond)}}, failsFirst)
	s.post()
	expect(t, list(s.retry(), s.executions.Load()), list(doubt, 1))
}

func TestAskJobDecidesWhatTheNextCallGets(t *testing.T) {
	i, _ := open(t, "memory:")
	for _, each := range []struct {
		found any
		err   error
		gets  string
	}{
		{"found", nil, "found"},
		{nil, idem.ErrNotExecuted, "again"},
		{nil, nil, "outcome-unknown"},
		{(*label)(nil), nil, "outcome-unknown"},
		{"found", io.EOF, "outcome-unknown"},
		{make(chan int), nil, "outcome-unknown"},
	} {
		job := newJob()
		asking := i.With(idem.AskJob(func(_ context.Context, about idem.Job, _ idem.Attempt) (any, error) {
			expect(t, about, job)
			return each.found, each.err
		}))
		expect(t, list(run(t, asking, job, "", io.EOF), run(t, asking, job, "again", nil)), list("error: EOF", each.gets))
		expect(t, run(t, i, job, "third", nil), each.gets)
	}
}

func TestAJobIgnoresTheFunctionsForRequests(t *testing.T) {
	options := []idem.Option{
		idem.Ask(func(*http.Request, idem.Attempt) (*idem.Response, error) { return nil, idem.ErrNotExecuted }),
		idem.Outcome(func(idem.Response) string { return "not-executed" }),
		idem.Answers(func(*idem.Error, *idem.Response) {}),
		idem.FormerUser(userID),
	}
	i, _ := open(t, "memory:", options[1:]...)
	job := newJob()
	expect(t, list(run(t, i, job, "", io.EOF), run(t, i.With(options...), job, "again", nil)), list("error: EOF", "outcome-unknown"))
}

func TestOutcomeOverrulesTheStatus(t *testing.T) {
	outcome := idem.Outcome(func(response idem.Response) string {
		if string(response.Body) == "panic" || response.Status != 201 || response.Header.Get("X-A") != "1" {
			panic("as the test says")
		}
		return string(response.Body)
	})
	s := start(t, setup{with: []idem.Option{outcome}}, func(_ *service, w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-A", "1")
		w.WriteHeader(http.StatusCreated)
		io.Copy(w, r.Body)
	})
	for word, retry := range map[string]string{"": "201 replayed", "not-executed": "201", "unknown": doubt, "typo": doubt, "panic": doubt} {
		s.key = "order-" + word
		expect(t, list(word, s.send(s.request(word)), s.send(s.request(word))), list(word, 201, retry))
	}
	s.log.await(t, "code=outcome-invalid")
}

func TestAnswersChangeOnlyIdemsOwnErrors(t *testing.T) {
	general := idem.Answers(func(_ *idem.Error, answer *idem.Response) { answer.Status = 418 })
	own := idem.Answers(func(problem *idem.Error, answer *idem.Response) {
		switch problem.Code {
		case "key-missing":
			answer.Header.Set("Content-Type", "text/plain")
			answer.Body = fmt.Append(nil, answer.Status, problem.Detail != "")
		case "scope-missing":
			panic("as the test says")
		case "key-invalid":
			answer.Status = 0
		}
	})
	s := start(t, setup{options: []idem.Option{general}, with: []idem.Option{own}}, created)
	expect(t, list(s.post(), s.post()), list(201, "201 replayed"))
	reused, missing := s.send(s.request("other")), s.post("Idempotency-Key", "")
	expect(t, list(reused, strings.Contains(reused.body, `"status":418`)), list("418 key-reused", true))
	expect(t, list(missing.Header["Content-Type"], missing.body), list("[text/plain]", "418 true"))
	expect(t, list(s.post("X-User", ""), s.post("Idempotency-Key", strings.Repeat("a", 300))), list("400 scope-missing", "400 key-invalid"))
	s.log.await(t, "code=answer-failed")
}

func TestABrowserKeepsItsPageUnlessTheAnswerHasAnotherBodyOrType(t *testing.T) {
	for wanted, change := range map[string]func(*idem.Error, *idem.Response){
		"text/html <":                func(_ *idem.Error, answer *idem.Response) { answer.Status = 403 },
		"text/json {":                func(_ *idem.Error, answer *idem.Response) { answer.Header.Set("Content-Type", "text/json") },
		"application/problem+json [": func(_ *idem.Error, answer *idem.Response) { answer.Body = []byte("[]") },
	} {
		missing := start(t, setup{with: []idem.Option{idem.Answers(change)}}, created).post("Idempotency-Key", "", "Accept", "text/html")
		expect(t, missing.Header.Get("Content-Type")+" "+missing.body[:1], wanted)
	}
}

func TestARetryFindsTheResponseOfItsFormerCaller(t *testing.T) {
	newID := idem.User(func(r *http.Request) string { return "id-of-" + userID(r) })
	for _, each := range []struct{ old, former idem.Option }{
		{idem.User(userID), idem.FormerUser(userID)},
		{idem.Scope(userID, userID), idem.FormerScope(userID, userID)},
	} {
		i, _ := open(t, "memory:")
		post := func(user string, options ...idem.Option) answer {
			return serveDirectly(i.With(options...).Guard(http.NotFoundHandler()), "X-User", user)
		}
		expect(t, list(post("alice", each.old), post("alice", newID, each.former)), list(404, "404 replayed"))
		expect(t, list(post("bob", newID, each.former), post("bob", newID)), list(404, "404 replayed"))
		expect(t, list(post("carol", each.old), post("carol", newID)), list(404, 404))
	}
}
