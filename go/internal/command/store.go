package command

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/engine"
	"idem.invalid/middleware/idem/internal/wire"
)

// A store reaches the keys through the engine's admin API.
type store struct {
	route   *driver.Route
	channel *driver.Channel
	logger  *logger
}

func checkURI(uri string, mayCreate bool) (*driver.Route, error) {
	route, err := driver.Check(wire.UseRequests, uri, [][]wire.Field{nil})
	switch {
	case err != nil:
		return nil, invalid("%v", err)
	case uri == "":
		return nil, invalid("name the store with --store URI, or in IDEM_STORE_URI")
	case route.Values["store"] == "memory" && !mayCreate:
		return nil, invalid("only its own process can read a memory: store")
	}
	return route, nil
}

func openStore(uri string, route *driver.Route, mayCreate bool, log *os.File) (*store, error) {
	if route.Values["store"] == "sqlite" {
		if err := checkSQLite(uri, mayCreate); err != nil {
			return nil, err
		}
	}
	s := &store{route: route, logger: &logger{to: log}}
	// Start no census, because the service must log the doubts, and not this command.
	s.channel = driver.Connect(uri, s.logger, &driver.Counters{})
	if err := s.channel.AwaitOpening(); err != nil {
		s.close()
		return nil, fmt.Errorf("cannot use the store: %w", err)
	}
	return s, nil
}

func checkSQLite(uri string, mayCreate bool) error {
	if _, err := engine.FindSQLite(); err != nil {
		return fmt.Errorf("%w. This command gets that driver if your program runs it with idem.RunCommand", err)
	}
	directory, _, _ := strings.Cut(strings.TrimPrefix(uri, "sqlite:"), "?")
	if _, err := os.Stat(filepath.Join(directory, "idem.sqlite3")); err != nil && !mayCreate {
		return fmt.Errorf("there is no store in %s, or you may not read it", directory)
	}
	return nil
}

func (s *store) close() { s.channel.Close(context.Background()) }

// request returns the answer's body, or a *problem if the admin API refuses the request. body may be nil.
func (s *store) request(method, path string, query url.Values, etag string, body any) (_ json.RawMessage, err error) {
	request := &driver.AdminRequest{Method: method, Path: path, Query: query.Encode(), IfMatch: etag}
	if body != nil {
		if request.Body, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	reply := s.channel.Administer(s.route, request)
	if reply.Kind != wire.ReplyReplace {
		return nil, &problem{"unconfirmed", "Idem was closed or has run out of memory, so any change may or " +
			"may not have been made. Read the key to find out."}
	}
	if reply.Status == http.StatusNoContent {
		return nil, nil
	}
	if reply.Status < http.StatusBadRequest {
		// Spell escapes as the commands for Python and Node do: "\u001b", and not the engine's "\u001B".
		answer := jsontext.Value(reply.Body).Clone()
		err := answer.Format()
		return answer, err
	}
	refusal := &problem{}
	if err := json.Unmarshal(reply.Body, refusal); err != nil {
		return nil, err
	}
	if cause, _, isForGateway := strings.Cut(refusal.Detail, "See the error log"); isForGateway {
		refusal.Detail = cause + "See Idem's warnings."
	}
	return nil, refusal
}

// mayEvict tells whether the store's server has reported a policy that evicts keys.
func (s *store) mayEvict() (bool, error) {
	const knownRisk = 2
	var samples []struct {
		Name  string
		Value float64
	}
	reply := <-s.channel.Query(s.route, wire.MessageMetrics).Replies
	if err := json.Unmarshal(reply.Body, &samples); err != nil {
		return false, fmt.Errorf("cannot read the store's metrics: %w", err)
	}
	for _, sample := range samples {
		if sample.Name == "idempotency_store_eviction_risk" {
			return sample.Value == knownRisk, nil
		}
	}
	return false, nil
}

// A page is one part of a listing. Next is empty in the last one.
type page struct {
	Keys          []json.RawMessage
	Next, Warning string
}

func (s *store) readPage(query url.Values) (found page, err error) {
	body, err := s.request(http.MethodGet, "keys", query, "", nil)
	if err == nil {
		err = json.Unmarshal(body, &found)
	}
	return found, err
}

// A logger prints each of the engine's warnings once.
type logger struct {
	to      *os.File
	printed sync.Map
}

// Log implements [driver.Logger].
func (l *logger) Log(code, message, _ string) { l.Warn(code, message, nil) }

// Warn implements [driver.Logger].
func (l *logger) Warn(code, message string, err error) {
	if err != nil {
		message = fmt.Sprintf("%s (%v)", message, err)
	}
	if _, isRepeat := l.printed.LoadOrStore(message, true); !isRepeat {
		fmt.Fprintf(l.to, "idem [%s]: %s\n", code, makePrintable(message))
	}
}
