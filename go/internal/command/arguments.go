package command

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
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
    --job NAME       only this job's keys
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
--job NAME. Repeat --scope for a scope of several parts. --job NAME is --scope jobs --scope NAME.
For a job with the option step, which only Node has, also add --step STEP.
A FILE of "-" is standard input. Write "--" before a KEY that begins with "-".
The default store is $IDEM_STORE_URI, which keeps a password out of the command line.
Exit codes: 1 no such key or not changed, 2 wrong usage, 3 the store cannot be used.
`

var (
	filters   = []string{"state", "status", "label", "cause", "older"}
	verdicts  = []string{"retry", "result", "response"}
	optionsOf = map[string][]string{
		"init":    {"role", "print", "single-statement", "upgrade"},
		"list":    append([]string{"scope", "job", "json"}, filters...),
		"get":     {"scope", "job", "step", "json"},
		"resolve": append([]string{"scope", "job", "step", "etag", "replace", "force", "yes"}, verdicts...),
	}
	flags = []string{"print", "single-statement", "upgrade", "json", "retry", "replace", "force", "yes"}
)

// arguments is a command line that parse has checked.
type arguments struct {
	command, key string
	scope        []string
	options      map[string]string // A flag has the value "true". No value is empty.
}

func (given *arguments) has(option string) bool {
	_, isGiven := given.options[option]
	return isGiven
}

// parse returns the command "help" or "version" if the words ask for those.
func parse(words []string) (_ *arguments, err error) {
	given := &arguments{options: map[string]string{}}
	if len(words) > 0 {
		given.command, words = words[0], words[1:]
	}
	switch {
	case slices.Contains([]string{"help", "--help", "-h"}, given.command):
		return &arguments{command: "help"}, nil
	case given.command == "--version":
		return &arguments{command: "version"}, nil
	case optionsOf[given.command] == nil:
		return nil, errors.New("begin with one of the commands init, list, get, resolve")
	}
	var operands []string
	for isOption := regexp.MustCompile(`^-\D`).MatchString; len(words) > 0 && err == nil; {
		word := words[0]
		switch words = words[1:]; {
		case word == "--":
			operands, words = append(operands, words...), nil
		case word == "--help" || word == "-h":
			return &arguments{command: "help"}, nil
		case isOption(word):
			words, err = given.takeOption(word, words)
		default:
			operands = append(operands, word)
		}
	}
	if err != nil {
		return nil, err
	}
	return given, given.takeOperands(operands)
}

// takeOption returns the words that follow the option and its value. It refuses an empty value, because
// a script's unset variable must not drop a filter.
func (given *arguments) takeOption(word string, rest []string) ([]string, error) {
	spelled, value, hasValue := strings.Cut(word, "=")
	name := strings.TrimPrefix(spelled, "--")
	if spelled == "-s" {
		name = "store"
	}
	isFlag := slices.Contains(flags, name)
	if !isFlag && !hasValue && len(rest) > 0 && !strings.HasPrefix(rest[0], "--") {
		value, rest = rest[0], rest[1:]
	}
	switch {
	case name != "store" && !slices.Contains(optionsOf[given.command], name):
		// Hide a URI, because it may contain a password.
		shown := regexp.MustCompile(`(?s):/.*`).ReplaceAllString(spelled, ":/...")
		return nil, fmt.Errorf("%s has no option %s", given.command, shown)
	case isFlag && hasValue:
		return nil, fmt.Errorf("--%s takes no value", name)
	case isFlag:
		given.options[name] = "true"
	case value == "":
		return nil, fmt.Errorf("--%s needs a value", name)
	case given.has(name):
		return nil, fmt.Errorf("--%s is given twice", name)
	case name == "scope":
		given.scope = append(given.scope, value)
	default:
		given.options[name] = value
	}
	return rest, nil
}

func (given *arguments) takeOperands(operands []string) error {
	takesKey := given.command == "get" || given.command == "resolve"
	switch {
	case len(operands) == 0:
	case len(operands) > 1 || (!takesKey && given.has("store")):
		return errors.New("there are too many arguments")
	case takesKey:
		given.key = operands[0]
	default:
		given.options["store"] = operands[0]
	}
	if given.has("job") {
		if given.scope != nil {
			return errors.New("give either --scope or --job")
		}
		given.scope = []string{"jobs", given.options["job"]}
	}
	verdictCount := 0
	for _, verdict := range verdicts {
		if given.has(verdict) {
			verdictCount++
		}
	}
	switch {
	case given.has("single-statement") && !given.has("print"):
		return errors.New("--single-statement needs --print")
	case takesKey && (given.key == "" || (given.scope == nil && (!isID(given.key) || given.has("step")))):
		return errors.New("give a key's id, or the key with --scope or --job")
	case given.command == "resolve" && verdictCount != 1:
		return errors.New("give one of --retry, --result and --response")
	}
	return nil
}

func isID(text string) bool {
	const idLength = 64
	return len(text) == idLength && strings.Trim(text, "0123456789abcdef") == ""
}
