// The scripted application of tests/e2e/harness/application.py, behind the Go package.
//
// With "caller": "user" in its configuration, Authorization is the id of a user, and with "nobody" there is no general caller.
// With "database", the route /transaction runs the script behind GuardTx, after it has added the request's key
// to the table "rows", and /job does so within OnceTx.
// /job-in-route has that job in a repeatable route.
// "driver" is "pgx", "sql", or "helper" for ExactlyOnce. SIGTERM shuts it down as the manual says.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"idem.invalid/middleware/idem"
)

type configuration struct {
	URI, Caller, Database string
	Driver                string
	Port                  int
	Options               map[string]any
	Unguarded             bool   // for the backend of a gateway
	Agreement             bool   // adds the routes of agreement.go
	Till                  string // adds the route of checkout.go
	Files                 string // adds the routes of differential.go
	Routes                map[string]map[string]any
}

func spell(value any) string {
	switch value := value.(type) {
	case bool:
		return map[bool]string{true: "on", false: "off"}[value]
	case []any:
		return strings.TrimSpace(fmt.Sprintln(value...))
	}
	return fmt.Sprint(value)
}

func readHeader(name string) func(*http.Request) string {
	return func(r *http.Request) string { return r.Header.Get(name) }
}

func ask(r *http.Request, _ idem.Attempt) (*idem.Response, error) {
	status, err := strconv.Atoi(r.Header.Get("X-Status"))
	return &idem.Response{Status: status, Header: http.Header{"Idempotency-Outcome": {r.Header.Get("X-Word")}}, Body: []byte("found")}, err
}

func chooseOutcome(response idem.Response) string {
	if response.Status == http.StatusInternalServerError {
		return "unknown"
	}
	return ""
}

func listOptions(config configuration) (forOpen, forWith []idem.Option) {
	authorization := readHeader("Authorization")
	forOpen = []idem.Option{idem.Scope(authorization)}
	switch config.Caller {
	case "user":
		forOpen[0] = idem.User(authorization)
	case "nobody":
		forOpen = nil
	}
	for name, value := range config.Options {
		switch name {
		case "ask":
			forWith = append(forWith, idem.Ask(ask))
		case "outcome":
			forOpen = append(forOpen, idem.Outcome(chooseOutcome))
		case "repeatable":
			forWith = append(forWith, idem.Set(name, spell(value)))
		default:
			forOpen = append(forOpen, idem.Set(name, spell(value)))
		}
	}
	return forOpen, forWith
}

func noteExecution() { noteExecutionIn("ledger") }

func noteExecutionIn(path string) {
	ledger, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	check(err)
	_, err = fmt.Fprintln(ledger, 1)
	check(errors.Join(err, ledger.Close()))
}

func isGateOpen() bool {
	_, err := os.Stat("gate")
	return err == nil
}

func obeyScript(w http.ResponseWriter, r *http.Request) {
	script := r.URL.Query()
	noteExecution()
	if seconds, err := strconv.ParseFloat(script.Get("pause"), 64); err == nil {
		time.Sleep(time.Duration(seconds * float64(time.Second)))
	}
	for script.Has("gate") && !isGateOpen() {
		time.Sleep(5 * time.Millisecond)
	}
	if script.Has("panic") {
		panic("as the script says")
	}
	for _, line := range script["h"] {
		name, value, _ := strings.Cut(line, ":")
		w.Header().Add(name, value)
	}
	status, body := http.StatusCreated, rand.Text()
	if number, err := strconv.Atoi(script.Get("status")); err == nil {
		status = number
	}
	if length, err := strconv.Atoi(script.Get("len")); err == nil {
		body = strings.Repeat("x", length)
	} else if script.Has("text") {
		body = script.Get("text")
	}
	w.WriteHeader(status)
	io.WriteString(w, body)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	var config configuration
	check(json.Unmarshal([]byte(os.Args[1]), &config))
	forOpen, forWith := listOptions(config)
	i, err := idem.Open(config.URI, forOpen...)
	check(err)
	if forWith != nil {
		i = i.With(forWith...)
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /idem-metrics", func(w http.ResponseWriter, r *http.Request) { json.NewEncoder(w).Encode(i.Metrics(r.Context())) })
	if config.Unguarded {
		mux.HandleFunc("/a", obeyScript)
	} else if config.Caller != "nobody" {
		mux.Handle("/a", i.Guard(http.HandlerFunc(obeyScript)))
		mux.Handle("/b", i.Guard(http.HandlerFunc(obeyScript)))
	}
	if config.Agreement {
		addAgreementRoutes(mux, i)
	}
	if config.Till != "" {
		addCheckout(mux, i, config.Till)
	}
	if config.Files != "" {
		addDifferentialRoutes(mux, i, config)
	}
	if config.Database != "" {
		addTransactions(mux, i, config)
	}
	if os.Getenv("IDEM_ADMIN_TOKEN") != "" {
		mux.Handle("/idem/", i.Admin(os.Getenv("IDEM_ADMIN_TOKEN")))
	}
	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(config.Port))
	check(err)
	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	server := &http.Server{Handler: mux}
	go server.Serve(listener)
	fmt.Println("ready")

	<-stopping.Done()
	check(server.Shutdown(context.Background()))
	check(i.Close(context.Background()))
}
