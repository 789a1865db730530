package command

import (
	"cmp"
	"errors"
	"flag"
	"io"
	"os"
	"slices"
	"strings"

	"idem.invalid/middleware/idem/internal/driver"
)

const help = `Commands of Idem: COMMAND [--store URI] [OPTION...]

  init [URI]     create PostgreSQL's schema, or check another store
    --role ROLE      let the application's role use it
    --print          only print the SQL
    --single-statement  with --print: one statement, for a migration tool
    --upgrade        upgrade an existing schema
  list [URI]     list keys
    --state STATE    running, done or in_doubt
    --status STATUS  only recorded responses with this status, such as 500 or 5xx
    --scope SCOPE    only this caller's keys
    --job QUEUE      only this job's keys
    --label WORD     only keys whose label has WORD
    --cause CAUSE    only doubts with this cause, such as threw
    --older TIME     only keys unchanged for TIME, such as 15m
    --json           one object in each line
  get KEY        show a key and its response
    --json
  resolve KEY    end a doubt, after you have checked what the work did
    --retry          the work had no effect, so let the next retry run
    --result FILE    record this JSON as a job's result
    --response FILE  record this JSON as a response: {"status": 201, "headers": {}, "body": ...}
    --etag ETAG      fail if the key has changed since "get" printed ETAG
    --replace        overwrite a recorded response
    --force          accept a response that is normally not replayed, such as a 503
    --yes            do not ask

KEY is an id from "list". To give the client's or the job's key instead, add --scope SCOPE or
--job QUEUE. Repeat --scope if User or Scope has several functions.
A FILE of "-" is standard input.
The default store is $IDEM_STORE_URI, which keeps a password out of the command line.
Exit codes: 1 no such key or not changed, 2 wrong usage, 3 the store cannot be used.
`

// arguments is a command line that parse has checked.
type arguments struct {
	command, uri, key string
	schema            driver.SchemaOptions

	scope                              []string
	state, status, label, cause, older string
	isJSON                             bool

	result, response, etag              string
	retries, replaces, forces, isAgreed bool
}

// parse returns [flag.ErrHelp] if the words ask for the help.
func parse(words []string) (*arguments, error) {
	if len(words) > 0 && slices.Contains([]string{"help", "--help", "-h"}, words[0]) {
		return nil, flag.ErrHelp
	}
	if len(words) == 0 || !slices.Contains([]string{"init", "list", "get", "resolve"}, words[0]) {
		return nil, errors.New("begin with one of the commands init, list, get, resolve")
	}
	given := &arguments{command: words[0]}
	var queues []string
	flags := given.declareFlags(&queues)

	// flags.Parse stops at a positional argument, so save that argument and parse the rest.
	var others []string
	err := flags.Parse(words[1:])
	for err == nil && flags.NArg() > 0 {
		others = append(others, flags.Arg(0))
		err = flags.Parse(flags.Args()[1:])
	}
	if err != nil {
		return nil, err
	}
	takesKey := given.command == "get" || given.command == "resolve"
	if len(others) > 0 && takesKey {
		given.key, others = others[0], others[1:]
	} else if len(others) > 0 && given.uri == "" {
		given.uri, others = others[0], others[1:]
	}
	given.uri = cmp.Or(given.uri, os.Getenv("IDEM_STORE_URI"))
	if given.uri == "" && given.schema.Print {
		given.uri = "postgres://"
	}
	switch {
	case len(others) > 0:
		return nil, errors.New("there are too many arguments")
	case len(queues) > 1 || (len(queues) == 1 && given.scope != nil):
		return nil, errors.New("give either --scope or one --job")
	case len(queues) == 1:
		given.scope = []string{"jobs", queues[0]}
	}
	return given, given.check(takesKey)
}

func (given *arguments) declareFlags(queues *[]string) *flag.FlagSet {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&given.uri, "store", "", "")
	flags.StringVar(&given.uri, "s", "", "")
	if given.command != "init" {
		flags.Func("scope", "", appendTo(&given.scope))
		flags.Func("job", "", appendTo(queues))
	}
	switch given.command {
	case "init":
		flags.StringVar(&given.schema.Role, "role", "", "")
		flags.BoolVar(&given.schema.Print, "print", false, "")
		flags.BoolVar(&given.schema.SingleStatement, "single-statement", false, "")
		flags.BoolVar(&given.schema.Upgrade, "upgrade", false, "")
	case "list":
		flags.StringVar(&given.state, "state", "", "")
		flags.StringVar(&given.status, "status", "", "")
		flags.StringVar(&given.label, "label", "", "")
		flags.StringVar(&given.cause, "cause", "", "")
		flags.StringVar(&given.older, "older", "", "")
		flags.BoolVar(&given.isJSON, "json", false, "")
	case "get":
		flags.BoolVar(&given.isJSON, "json", false, "")
	case "resolve":
		flags.BoolVar(&given.retries, "retry", false, "")
		flags.StringVar(&given.result, "result", "", "")
		flags.StringVar(&given.response, "response", "", "")
		flags.StringVar(&given.etag, "etag", "", "")
		flags.BoolVar(&given.replaces, "replace", false, "")
		flags.BoolVar(&given.forces, "force", false, "")
		flags.BoolVar(&given.isAgreed, "yes", false, "")
	}
	return flags
}

func appendTo(values *[]string) func(string) error {
	return func(value string) error {
		*values = append(*values, value)
		return nil
	}
}

func (given *arguments) check(takesKey bool) error {
	verdicts := 0
	for _, isGiven := range []bool{given.retries, given.result != "", given.response != ""} {
		if isGiven {
			verdicts++
		}
	}
	switch {
	case given.schema.SingleStatement && !given.schema.Print:
		return errors.New("--single-statement needs --print")
	case slices.Contains(given.scope, ""):
		return errors.New("the scope is empty, or has an empty part")
	case takesKey && (given.key == "" || (given.scope == nil && !isID(given.key))):
		return errors.New("give a key's id, or the key with --scope or --job")
	case given.command == "resolve" && verdicts != 1:
		return errors.New("give one of --retry, --result and --response")
	case given.uri == "":
		return errors.New("name the store with --store URI, or in IDEM_STORE_URI")
	}
	return nil
}

func isID(text string) bool {
	const idLength = 64
	return len(text) == idLength && strings.Trim(text, "0123456789abcdef") == ""
}
