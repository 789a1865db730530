package main

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"idem.invalid/middleware/idem"
)

func readResponse(path string) *idem.Response {
	data, err := os.ReadFile(path)
	check(err)
	head, body, _ := bytes.Cut(data, []byte("\n\n"))
	lines := strings.Split(string(head), "\n")
	status, err := strconv.Atoi(lines[0])
	check(err)
	header := http.Header{}
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ":")
		header.Add(name, value)
	}
	return &idem.Response{Status: status, Header: header, Body: body}
}

// addDifferentialRoutes adds the routes that tests/packages/all_hosts.py describes.
func addDifferentialRoutes(mux *http.ServeMux, i *idem.Idem, config configuration) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := io.Copy(io.Discard, r.Body)
		check(err)
		noteExecutionIn(filepath.Join(config.Files, "ledger"))
		response := readResponse(filepath.Join(config.Files, "response"))
		maps.Copy(w.Header(), response.Header)
		w.WriteHeader(response.Status)
		w.Write(response.Body)
	})
	lookUp := func(*http.Request, idem.Attempt) (*idem.Response, error) {
		if response := readResponse(filepath.Join(config.Files, "lookup")); response.Status != 0 {
			return response, nil
		}
		return nil, errors.New("the lookup has failed")
	}
	functions := map[string]idem.Option{
		"ask":   idem.Ask(lookUp),
		"cart":  idem.Key(cartID),
		"scope": idem.Scope(readHeader("Authorization")),
		"user":  idem.User(readHeader("Authorization")),
	}
	for path, given := range config.Routes {
		var options []idem.Option
		for name, value := range given {
			option, isFunction := functions[name]
			if !isFunction {
				option = idem.Set(name, spell(value))
			}
			options = append(options, option)
		}
		mux.Handle(path, idem.NoteArrival(i.With(options...).Guard(handler)))
	}
}
