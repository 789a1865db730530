// Package command is Idem's command for operators. It behaves like those of the packages for Python
// and Node, which tests/packages/test_commands.py checks.
package command

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

const (
	exitRefused = 1
	exitUsage   = 2
	exitStore   = 3
)

// A problem is an error with one of the admin API's codes.
type problem struct{ Code, Detail string }

func (p *problem) Error() string { return p.Detail }

var refusals = []string{"no-such-key", "changed", "running", "done", "encrypted", "not-final", "declined"}

func invalid(format string, values ...any) error {
	return &problem{"invalid", fmt.Sprintf(format, values...)}
}

// A session is one run of the command.
type session struct {
	*arguments
	in, out, log *os.File
	uri          string
	store        *store
}

// Run runs the command that words name, reports its error, and returns its exit code.
func Run(words []string, in, out, log *os.File) int {
	given, err := parse(words)
	if err != nil {
		complain(log, err.Error()+"\nAdd --help to see the commands and their options.")
		return exitUsage
	}

	// A reader such as "head" may leave early. Let the write fail, so that the store is still closed.
	brokenPipes := make(chan os.Signal, 1)
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	defer signal.Stop(brokenPipes)

	err = (&session{arguments: given, in: in, out: out, log: log}).run()
	if err == nil || errors.Is(err, syscall.EPIPE) {
		return 0
	}
	complain(log, err.Error())
	var found *problem
	switch {
	case errors.As(err, &found) && found.Code == "invalid":
		return exitUsage
	case found != nil && slices.Contains(refusals, found.Code):
		return exitRefused
	}
	return exitStore
}

func (s *session) run() error {
	switch s.command {
	case "help":
		return s.print(strings.TrimSpace(help))
	case "version":
		return s.print(wire.Version)
	}
	if s.uri = s.options["store"]; !s.has("store") {
		if s.uri = os.Getenv("IDEM_STORE_URI"); s.uri == "" && s.has("print") {
			s.uri = "postgres://"
		}
	}
	route, err := checkURI(s.uri, s.command == "init")
	if err != nil {
		return err
	}
	if s.command == "init" && route.Values["store"] == "postgres" {
		return s.makeSchema()
	}
	if slices.ContainsFunc(optionsOf["init"], s.has) {
		return invalid("--role, --print and --upgrade are for a postgres:// store")
	}
	if s.store, err = openStore(s.uri, route, s.command == "init", s.log); err != nil {
		return err
	}
	defer s.store.close()
	switch s.command {
	case "init":
		return s.probe()
	case "list":
		return s.list()
	case "get":
		return s.get()
	}
	return s.resolve()
}

func (s *session) print(line string) error {
	_, err := fmt.Fprintln(s.out, line)
	return err
}

func (s *session) makeSchema() error {
	report, err := driver.MakeSchema(context.Background(), s.uri, driver.SchemaOptions{
		Role: s.options["role"], Print: s.has("print"), Upgrade: s.has("upgrade"),
		SingleStatement: s.has("single-statement"),
	})
	if err == nil {
		_, err = fmt.Fprint(s.out, report)
	}
	return err
}

func (s *session) probe() error {
	_, err := s.store.request(http.MethodGet, "keys/"+strings.Repeat("0", 64), nil, "", nil)
	var found *problem
	if err != nil && (!errors.As(err, &found) || found.Code != "no-such-key") {
		return fmt.Errorf("the store is not ready: %s", cmp.Or(s.store.channel.LastReport(), err.Error()))
	}
	if err := s.refuseEviction(); err != nil {
		return err
	}
	return s.print("the store answers, and needs no schema")
}

// refuseEviction fails if Redis can evict keys, unless the URI accepts that.
func (s *session) refuseEviction() error {
	if strings.Contains(s.uri, "?evicting=") || strings.Contains(s.uri, "&evicting=") {
		return nil
	}
	mayEvict, err := s.store.mayEvict()
	if mayEvict {
		return errors.New("this Redis can evict keys, and their requests would run again: set its " +
			"maxmemory-policy to noeviction; if you cannot, add evicting=refuse to the URI, or " +
			"evicting=warn for a cache that is always full")
	}
	return err
}

// spellScope returns the scope as the admin API takes it, or "" if there is none.
func (s *session) spellScope() (string, error) {
	if len(s.scope) < 2 {
		return strings.Join(s.scope, ""), nil
	}
	return driver.JoinScope(s.scope)
}

// makeQuery returns those of the named options that are given.
func (s *session) makeQuery(names ...string) url.Values {
	query := url.Values{}
	for _, name := range names {
		if s.has(name) {
			query.Set(name, s.options[name])
		}
	}
	return query
}

// list reads all keys, because the store's index of keys in doubt can miss a dead process's keys.
func (s *session) list() error {
	scope, err := s.spellScope()
	if err != nil {
		return err
	}
	query := s.makeQuery(filters...)
	query.Set("index", "false")
	if scope != "" {
		query.Set("scope", scope)
	}
	count, progress := 0, newProgress(s.log)
	for {
		progress.show(count)
		page, err := s.store.readPage(query)
		progress.hide()
		if err != nil {
			return err
		}
		if page.Warning != "" {
			s.store.logger.Warn("store", "About this listing: "+page.Warning, nil)
		}
		for _, key := range page.Keys {
			if err := s.printListed(key, count == 0); err != nil {
				return err
			}
			count++
		}
		if page.Next == "" {
			break
		}
		query.Set("cursor", page.Next)
	}
	if count == 0 && !s.has("json") {
		fmt.Fprintln(s.log, "idem: no keys were found")
	}
	return nil
}

func (s *session) printListed(key json.RawMessage, isFirst bool) error {
	if s.has("json") {
		return s.print(makePrintable(string(key)))
	}
	row, err := formatListed(key)
	if err != nil {
		return err
	}
	if isFirst {
		row = formatRow("ID", "STATE", "CHANGED", "CAUSE", "SENT", "LABEL") + "\n" + row
	}
	return s.print(row)
}

func (s *session) findKey() (json.RawMessage, error) {
	scope, err := s.spellScope()
	if err != nil {
		return nil, err
	}
	if scope == "" {
		return s.store.request(http.MethodGet, "keys/"+s.key, nil, "", nil)
	}
	lookup := map[string]any{"scope": scope, "key": s.key}
	if s.has("step") {
		lookup = map[string]any{"scope": scope, "parts": []string{s.key, s.options["step"]}}
	}
	return s.store.request(http.MethodPost, "keys/lookup", nil, "", lookup)
}

func (s *session) get() error {
	key, err := s.findKey()
	if err != nil {
		return err
	}
	if s.has("json") {
		return s.print(makePrintable(string(key)))
	}
	text, err := formatKey(key)
	if err != nil {
		return err
	}
	return s.print(text)
}

func (s *session) resolve() (err error) {
	var body any
	method, question, report := http.MethodDelete, "Let the work run again?", "released: the next retry runs"
	if !s.has("retry") {
		method, question, report = http.MethodPut, "Record this for all retries?", "recorded: retries get it"
		if body, err = s.readRecord(); err != nil {
			return err
		}
	}
	key, err := s.findKey()
	if err != nil {
		return err
	}
	var found struct{ ID, ETag string }
	if err := json.Unmarshal(key, &found); err != nil {
		return err
	}
	if !s.has("yes") {
		if err := s.confirm(key, question); err != nil {
			return err
		}
	}
	query, etag := s.makeQuery("replace", "force"), cmp.Or(s.options["etag"], found.ETag)
	if _, err := s.store.request(method, "keys/"+found.ID, query, etag, body); err != nil {
		return err
	}
	return s.print(report)
}

func (s *session) confirm(key json.RawMessage, question string) error {
	if !isTerminal(s.in) {
		return invalid("there is no terminal to ask on: add --yes")
	}
	text, err := formatKey(key)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.log, "%s\n\n%s [y/N] ", text, question)
	line, _ := bufio.NewReader(s.in).ReadString('\n') // An answer that cannot be read counts as "no".
	if answer := strings.ToLower(strings.TrimSpace(line)); answer != "y" && answer != "yes" {
		return &problem{"declined", "nothing was changed"}
	}
	return nil
}
