// These tests play the table of options that all packages share. tests/README.md describes its form.

package idem_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

type optionCase struct {
	Name, Callers, Only, Store, Warns string
	Option, Base                      map[string]any
	Steps                             []json.RawMessage
}

type step struct {
	Method, Query, Key, Caller, Body string
	Headers, Sets                    map[string]string
	Padding, Status, Size            int
	Holds, Repeats                   bool
	Shows, Lists, Logs, Gets, With   string
}

func readTable() (table struct {
	Defaults map[string]int
	Cases    []optionCase
}) {
	must(0, json.Unmarshal(must(os.ReadFile("../tests/packages/options.json")), &table))
	return table
}

var (
	timeOptions = map[string]func(time.Duration) idem.Option{
		"ttl": idem.TTL, "lease": idem.Lease, "wait": idem.Wait, "timeout": idem.Timeout, "window": idem.Window,
	}
	sizeOptions = map[string]func(int64) idem.Option{"max_body": idem.MaxBody, "max_response": idem.MaxResponse}
)

// makeOption uses Set only for an option that has no function of its own.
func makeOption(name string, value any) idem.Option {
	text := strings.Trim(fmt.Sprint(value), "[]")
	switch {
	case timeOptions[name] != nil:
		return timeOptions[name](must(time.ParseDuration(text)))
	case sizeOptions[name] != nil:
		return sizeOptions[name](int64(value.(float64)))
	case name == "required":
		return idem.Required(value.(bool))
	case name == "contract":
		return idem.Contract(text)
	case value == true:
		text = "on"
	case value == false:
		text = "off"
	}
	return idem.Set(strings.ReplaceAll(name, "_", "-"), text)
}

func makeOptions(values map[string]any) (options []idem.Option) {
	for name, value := range values {
		options = append(options, makeOption(name, value))
	}
	return options
}

type play struct {
	*service
	step     atomic.Pointer[step]
	hasBegun chan bool
}

func startPlay(t *testing.T, c optionCase, place string) *play {
	p, how := &play{hasBegun: make(chan bool)}, setup{hasNoUser: true, with: makeOptions(c.Base)}
	switch place {
	case "route":
		how.with = append(how.with, makeOptions(c.Option)...)
	case "store":
		how.options = makeOptions(c.Option)
	}
	caller := func(*http.Request) string { return p.step.Load().Caller }
	switch c.Callers {
	case "":
		how.options = append(how.options, idem.User(caller))
	case "scope":
		how.options = append(how.options, idem.Scope(caller))
	}
	if c.Store == "down" {
		how.uri = nameAbsentStore(t)
	}
	p.service = start(t, how, p.work)
	p.log.expect(c.Warns)
	p.Client().CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return p
}

func (p *play) work(s *service, w http.ResponseWriter, _ *http.Request) {
	now := p.step.Load()
	if now.Holds {
		close(p.hasBegun)
		<-s.gate
	}
	for name, value := range now.Sets {
		w.Header().Set(name, value)
	}
	w.WriteHeader(now.Status)
	fmt.Fprintf(w, "%*d", now.Size, s.executions.Load())
}

func (p *play) makeRequest(now step) *http.Request {
	r := p.request(now.Body+strings.Repeat(" ", now.Padding), "Idempotency-Key", now.Key, "X-User", "", "Content-Type", "application/json")
	r.Method, r.URL.RawQuery, r.Host = now.Method, strings.TrimPrefix(now.Query, "?"), cmp.Or(now.Headers["Host"], "shop.example")
	for name, value := range now.Headers {
		r.Header.Set(name, value)
	}
	return r
}

func (p *play) showMember(name string) string {
	var page struct{ Keys []map[string]any }
	must(0, json.Unmarshal(p.idem.ListKeys(p.t.Context()), &page))
	expect(p.t, len(page.Keys), 1)
	switch value := page.Keys[0][name].(type) {
	case float64:
		return fmt.Sprint(math.Ceil(value/60_000), "m")
	case string:
		return value
	}
	return "-"
}

func showHeader(a answer, name string) string {
	values := a.Header.Values(name)
	if name == "cookies" {
		for _, cookie := range a.Cookies() {
			values = append(values, cookie.Name)
		}
		slices.Sort(values)
	}
	return cmp.Or(strings.Join(values, " "), "-")
}

func (p *play) take(now step) string {
	p.step.Store(&now)
	switch {
	case now.Holds:
		p.postLater(p.makeRequest(now))
		receive(p.t, p.hasBegun)
		return "held"
	case now.Lists != "":
		return p.showMember(now.Lists)
	case now.Logs != "":
		expect(p.t, p.idem.Close(p.t.Context()), nil)
		if strings.Contains(p.log.String(), "code="+now.Logs) {
			return "logged"
		}
		return "-"
	}
	earlier, a := p.executions.Load(), p.send(p.makeRequest(now))
	if p.executions.Load() > earlier {
		expect(p.t, strings.TrimSpace(a.body), earlier+1)
	}
	if now.Shows != "" {
		return a.String() + " " + showHeader(a, now.Shows)
	}
	return a.String()
}

func playCase(t *testing.T, c optionCase, place string) {
	p := startPlay(t, c, place)
	for _, text := range c.Steps {
		now := step{Method: "POST", Key: "order-1", Caller: "alice", Body: "{}", Status: http.StatusCreated}
		must(0, json.Unmarshal(text, &now))
		wanted := now.Gets
		if place != "default" {
			wanted = cmp.Or(now.With, wanted)
		}
		if now.Repeats {
			await(t, wanted, func() bool { return p.take(now) == wanted })
		} else if seen := p.take(now); seen != wanted {
			t.Fatalf("%s instead of %s for %s", seen, wanted, text)
		}
	}
}

func TestOptions(t *testing.T) {
	for _, c := range readTable().Cases {
		for _, place := range []string{"default", "route", "store"} {
			if place == "default" || (c.Option != nil && cmp.Or(c.Only, place) == place) {
				t.Run(c.Name+"/"+place, func(t *testing.T) { playCase(t, c, place) })
			}
		}
	}
}

func TestTheDefaultsThatAreTooLargeToTry(t *testing.T) {
	i, _ := openWithoutTTL(t, "memory:")
	for name, value := range readTable().Defaults {
		expect(t, list(name, i.Settings()[name]), list(name, value))
	}
}

func TestStrictProofAsksAfterA500(t *testing.T) {
	ask := idem.Ask(func(*http.Request, idem.Attempt) (*idem.Response, error) {
		return &idem.Response{Status: 201, Header: http.Header{"Idempotency-Outcome": {"executed"}}}, nil
	})
	fail := func(_ *service, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) }
	for proof, retry := range map[string]string{"explicit": "500 replayed", "strict": "201 replayed"} {
		s := start(t, setup{with: []idem.Option{ask, idem.Set("ask-proof", proof)}}, fail)
		expect(t, list(s.post(), s.post()), list(500, retry))
	}
}

func TestNoOptionLacksATest(t *testing.T) {
	var tests string
	for _, path := range append(must(filepath.Glob("*_test.go")), "../tests/packages/options.json", "testdata/replica/main.go") {
		tests += strings.ReplaceAll(string(must(os.ReadFile(path))), "_", "-")
	}
	settings := string(must(os.ReadFile("../docs/packages/options.md")))
	for form, options := range map[string][][]string{
		"idem.%s": regexp.MustCompile(`(?m)^func ([A-Z]\w*)\(.* Option \{`).FindAllStringSubmatch(string(must(os.ReadFile("options.go"))), -1),
		"%q":      regexp.MustCompile(`Set\("(.+?)"`).FindAllStringSubmatch(settings, -1),
	} {
		expect(t, len(options) > 0, true)
		for _, option := range options {
			if !strings.Contains(tests, fmt.Sprintf(form, option[1])) {
				t.Error("no test has the option", option[1])
			}
		}
	}
}

func TestNewIDsWithAPrefixMeetNoFormerID(t *testing.T) {
	accountID := func(r *http.Request) string {
		return map[string]string{"7": "account:8", "8": "account:7"}[userID(r)]
	}
	s := start(t, setup{}, created)
	first := s.post("X-User", "7")
	changed := s.idem.With(idem.User(accountID), idem.FormerUser(userID)).Guard(http.NotFoundHandler())
	next := start(t, setup{outer: func(http.Handler) http.Handler { return changed }}, nil)
	next.key = s.key
	send := func(user string) answer {
		r := next.request("{}", "X-User", user)
		r.Host = first.Request.URL.Host
		return next.send(r)
	}
	expect(t, list(send("8"), send("7")), list(404, "201 replayed"))
}
