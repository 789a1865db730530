// The tests use the package as a program would, over real connections. Those in go/ need only a memory: store. Those that need a
// server or another module are in tests/go, which has a link to this file.

package idem_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

const (
	doubt    = "409 outcome-unknown"
	patience = 30 * time.Second
)

func userID(r *http.Request) string { return r.Header.Get("X-User") }

// A journal is a log that a test can read.
type journal struct {
	mu       sync.Mutex
	text     bytes.Buffer
	expected []string
}

// runsTwice matches the warnings that fail a test which does not expect them, because they say that a key can run twice.
// In go/, warnings_test.go adds the codes that have this harm, and the reports of the other stores.
var runsTwice = regexp.MustCompile(`retries of its keys can be executed again`)

func (j *journal) Write(data []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(data)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

// expect lets the log have warnings with these words, although they say that a key can run twice.
func (j *journal) expect(words string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if words != "" {
		j.expected = append(j.expected, words)
	}
}

// listUnexpected returns the warnings that say that a key can run twice, and that the test has neither expected nor awaited.
func (j *journal) listUnexpected() (lines []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for line := range strings.Lines(j.text.String()) {
		if runsTwice.MatchString(line) && !slices.ContainsFunc(j.expected, func(words string) bool { return strings.Contains(line, words) }) {
			lines = append(lines, line)
		}
	}
	return lines
}

// newJournal returns a log that is checked after the cleanups which the test registers later.
func newJournal(t *testing.T) *journal {
	j := &journal{}
	t.Cleanup(func() {
		for _, line := range j.listUnexpected() {
			t.Error("a key can run twice, and the test does not expect this warning:", line)
		}
	})
	return j
}

func (j *journal) await(t *testing.T, words string) {
	t.Helper()
	j.expect(words)
	await(t, "the log to have "+words, func() bool { return strings.Contains(j.String(), words) })
}

func await(t *testing.T, what string, isDone func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !isDone(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("waited in vain for " + what)
		}
	}
}

func receive[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(patience):
		t.Fatal("nothing has arrived")
	}
	return value
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(t *testing.T, seen, wanted any) {
	t.Helper()
	if fmt.Sprint(seen) != fmt.Sprint(wanted) {
		t.Fatalf("%.300v instead of %.300v", fmt.Sprint(seen), fmt.Sprint(wanted))
	}
}

// runAlone runs the test again in a process of its own, and returns false. In that process, it returns true.
func runAlone(t *testing.T, attributes *syscall.SysProcAttr) bool {
	if os.Getenv("IDEM_TEST_ALONE") == t.Name() {
		return true
	}
	command := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	command.Env, command.SysProcAttr = append(os.Environ(), "IDEM_TEST_ALONE="+t.Name()), attributes
	if said, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %.2000s", err, said)
	}
	return false
}

func list(values ...any) []any { return values }

// forADay is the ttl that a job needs.
var forADay = idem.TTL(24 * time.Hour)

// open returns an Idem that can run jobs.
func open(t *testing.T, uri string, options ...idem.Option) (*idem.Idem, *journal) {
	t.Helper()
	return openWithoutTTL(t, uri, append([]idem.Option{forADay}, options...)...)
}

func openWithoutTTL(t *testing.T, uri string, options ...idem.Option) (*idem.Idem, *journal) {
	t.Helper()
	said := newJournal(t)
	i, err := idem.Open(uri, append([]idem.Option{idem.Logger(slog.New(slog.NewTextHandler(said, nil)))}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := i.Close(ctx); err != nil || t.Failed() {
			t.Error(err, said)
		}
	})
	return i, said
}

// A service is a guarded handler behind a real server. Its requests have one key, unless they get another.
type service struct {
	*httptest.Server
	t          *testing.T
	idem       *idem.Idem
	log        *journal
	key        string
	executions atomic.Int32
	gate       chan struct{}
	openGate   func()
}

type middleware = func(http.Handler) http.Handler

type setup struct {
	uri          string
	options      []idem.Option
	with         []idem.Option
	hasNoUser    bool
	outer, inner middleware
	isHTTP2      bool
}

func start(t *testing.T, how setup, handler func(s *service, w http.ResponseWriter, r *http.Request)) *service {
	t.Helper()
	s := &service{t: t, key: "order-" + rand.Text(), gate: make(chan struct{})}
	s.openGate = sync.OnceFunc(func() { close(s.gate) })
	if how.uri == "" {
		how.uri = "memory:"
	}
	if !how.hasNoUser {
		how.options = append(how.options, idem.User(userID))
	}
	s.idem, s.log = openWithoutTTL(t, how.uri, how.options...)
	var chain http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			s.executions.Add(1)
		}
		handler(s, w, r)
	})
	for _, wrap := range []middleware{how.inner, s.idem.With(how.with...).Guard, how.outer} {
		if wrap != nil {
			chain = wrap(chain)
		}
	}
	s.Server = httptest.NewUnstartedServer(chain)
	s.Config.ErrorLog = log.New(s.log, "", 0)
	if s.EnableHTTP2 = how.isHTTP2; how.isHTTP2 {
		s.StartTLS()
	} else {
		s.Start()
	}
	s.Client().Transport.(*http.Transport).DisableCompression = true
	s.Client().Timeout = patience
	t.Cleanup(s.Close)
	t.Cleanup(s.openGate)
	return s
}

// created answers with a body that no other response has.
func created(_ *service, w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusCreated)
	io.WriteString(w, rand.Text())
}

// request takes names and values in turn. An empty value removes the header.
func (s *service) request(body string, headers ...string) *http.Request {
	r := must(http.NewRequest(http.MethodPost, s.URL+"/charges", io.MultiReader(strings.NewReader(body)))) // Go cannot repeat that.
	if r.ContentLength = int64(len(body)); body == "" {
		r.Body = nil
	}
	headers = append([]string{"Idempotency-Key", s.key, "X-User", "alice"}, headers...)
	for i := 0; i < len(headers); i += 2 {
		if r.Header.Set(headers[i], headers[i+1]); headers[i+1] == "" {
			r.Header.Del(headers[i])
		}
	}
	return r
}

type answer struct {
	*http.Response
	body string
	err  error
}

// String returns the status, and "replayed" or the code of Idem's error.
func (a answer) String() string {
	if a.err != nil {
		return "cut off"
	}
	var problem struct{ Code string }
	if a.Header.Get("Idempotent-Replayed") == "true" {
		problem.Code = "replayed"
	} else if a.Header.Get("Content-Type") == "application/problem+json" {
		_ = json.Unmarshal([]byte(a.body), &problem)
	}
	return strings.TrimSpace(fmt.Sprint(a.StatusCode, " ", problem.Code))
}

func (s *service) send(r *http.Request) answer {
	response, err := s.Client().Do(r)
	if err != nil {
		return answer{err: err}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return answer{response, string(body), err}
}

func (s *service) post(headers ...string) answer { return s.send(s.request("{}", headers...)) }

func (s *service) postLater(r *http.Request) <-chan answer {
	answers := make(chan answer, 1)
	go func() { answers <- s.send(r) }()
	return answers
}

func (s *service) awaitExecution() {
	s.t.Helper()
	await(s.t, "an execution", func() bool { return s.executions.Load() > 0 })
}

func before(act func(w http.ResponseWriter, r *http.Request) *http.Request) middleware {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(w, act(w, r)) })
	}
}

const formType = "application/x-www-form-urlencoded"

type label struct {
	Number string
	Cents  int64
	secret string
}

func newJob() idem.Job { return idem.Job{Queue: "ship", Key: rand.Text()} }

func returning[T any](result T, err error) func(context.Context) (T, error) {
	return func(context.Context) (T, error) { return result, err }
}

// describe returns the result, or else the code of Idem's error.
func describe[T any](result T, err error) string {
	var refusal *idem.Error
	if errors.As(err, &refusal) {
		return refusal.Code
	} else if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprint(result)
}

func run(t *testing.T, i *idem.Idem, job idem.Job, result string, err error) string {
	return describe(idem.Once(t.Context(), i, job, returning(result, err)))
}

// hold begins a job that ends with "held" when it is released, or else with the error of its context.
func hold(t *testing.T, i *idem.Idem, job idem.Job) (release func(), ended <-chan string) {
	started, released, result := make(chan bool), make(chan bool), make(chan string, 1)
	go func() {
		result <- describe(idem.Once(t.Context(), i, job, func(ctx context.Context) (string, error) {
			close(started)
			select {
			case <-released:
				return "held", nil
			case <-ctx.Done():
				return "", ctx.Err()
			}
		}))
	}()
	receive(t, started)
	return func() { close(released) }, result
}

func sendEvent(w http.ResponseWriter, number int) error {
	w.Header().Set("Content-Type", "text/event-stream")
	_, err := fmt.Fprintf(w, "data: %d\n\n", number)
	w.(http.Flusher).Flush()
	return err
}

func readUnpacked(a answer) string {
	if a.Header.Get("Content-Encoding") != "gzip" {
		return "plain " + a.body
	}
	return "packed " + string(must(io.ReadAll(must(gzip.NewReader(strings.NewReader(a.body))))))
}

// checkCompression puts the middleware outside the guard, and then inside it.
func checkCompression(t *testing.T, compress middleware) {
	for name, how := range map[string]setup{"outside": {outer: compress}, "inside": {inner: compress}} {
		t.Run(name, func(t *testing.T) {
			s := start(t, how, func(_ *service, w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "text/plain")
				io.WriteString(w, "paid")
			})
			expect(t, list(readUnpacked(s.post("Accept-Encoding", "gzip")), readUnpacked(s.post("Accept-Encoding", "gzip")), readUnpacked(s.post()), s.executions.Load()),
				list("packed paid", "packed paid", "plain paid", 1))
		})
	}
}
