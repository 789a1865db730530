// Package command is Idem's command for operators. It behaves like those of the packages for Python
// and Node.
package command

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"regexp"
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
	store        *store
}

// Run runs the command that words name, reports its error, and returns its exit code.
func Run(words []string, in, out, log *os.File) int {
	if slices.Equal(words, []string{"--version"}) {
		fmt.Fprintln(out, wire.Version)
		return 0
	}
	given, err := parse(words)
	if errors.Is(err, flag.ErrHelp) {
		fmt.Fprint(out, help)
		return 0
	}
	if err != nil {
		// Hide any URI in the message, because it may contain a password.
		message := regexp.MustCompile(`:/\S+`).ReplaceAllString(err.Error(), ":/...")
		fmt.Fprintf(log, "idem: %s\nAdd --help to see the commands and their options.\n", message)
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
	spellFlags := strings.NewReplacer("replace=true", "--replace", "force=true", "--force")
	fmt.Fprintln(log, "idem:", spellFlags.Replace(err.Error()))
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
	route, err := checkURI(s.uri)
	if err != nil {
		return err
	}
	if s.command == "init" && route.Values["store"] == "postgres" {
		return s.makeSchema()
	}
	if s.schema != (driver.SchemaOptions{}) {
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
	report, err := driver.MakeSchema(context.Background(), s.uri, s.schema)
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

// list reads all keys, because the store's index of keys in doubt can miss a dead process's keys.
func (s *session) list() error {
	scope, err := s.spellScope()
	if err != nil {
		return err
	}
	query := url.Values{"index": {"false"}}
	filters := map[string]string{
		"state": s.state, "status": s.status, "scope": scope,
		"label": s.label, "cause": s.cause, "older": s.older,
	}
	for name, value := range filters {
		if value != "" {
			query.Set(name, value)
		}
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
	if count == 0 && !s.isJSON {
		fmt.Fprintln(s.log, "idem: no keys were found")
	}
	return nil
}

func (s *session) printListed(key json.RawMessage, isFirst bool) error {
	if s.isJSON {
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
	lookup := map[string]string{"scope": scope, "key": s.key}
	return s.store.request(http.MethodPost, "keys/lookup", nil, "", lookup)
}

func (s *session) get() error {
	key, err := s.findKey()
	if err != nil {
		return err
	}
	if s.isJSON {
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
	if !s.retries {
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
	if !s.isAgreed {
		if err := s.confirm(key, question); err != nil {
			return err
		}
	}
	query := url.Values{}
	if s.replaces {
		query.Set("replace", "true")
	}
	if s.forces {
		query.Set("force", "true")
	}
	if _, err := s.store.request(method, "keys/"+found.ID, query, cmp.Or(s.etag, found.ETag), body); err != nil {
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
