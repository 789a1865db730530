package idem_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"idem.invalid/middleware/idem"
)

// tests/packages/test_commands.py compares the command with Python's and Node's.

// An operator runs the command of a program that keeps its keys in SQLite.
type operator struct {
	*testing.T
	program, uri string
}

// run expects the exit code, and returns all output.
func (o operator) run(code int, input, words string) string {
	o.Helper()
	command := exec.Command(o.program, append([]string{"idem"}, strings.Fields(words)...)...)
	if command.Env = append(os.Environ(), "IDEM_STORE_URI="+o.uri); input != "" {
		command.Stdin = strings.NewReader(input)
	}
	said, _ := command.CombinedOutput()
	if command.ProcessState.ExitCode() != code {
		o.Fatalf("%s: %v: %s", words, command.ProcessState, said)
	}
	return string(said)
}

// ship returns the worker's last line, such as "refused KEY CODE".
func (o operator) ship(key string) string {
	worker := exec.Command(o.program, o.uri)
	worker.Stdin = strings.NewReader(key)
	lines := strings.Split(strings.TrimSpace(string(must(worker.Output()))), "\n")
	return lines[len(lines)-1]
}

func (o operator) expectMatch(text, pattern string) {
	o.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		o.Errorf("%q does not match %q", text, pattern)
	}
}

func TestTheCommand(t *testing.T) {
	t.Parallel()
	program := buildWorker(t)
	for name, story := range map[string]func(operator){
		"creates a store only with init": func(o operator) {
			o.expectMatch(o.run(3, "", "list"), "there is no store in")
			o.expectMatch(o.run(0, "", "init")+o.run(0, "", "list"), "needs no schema\nidem: no keys were found\n$")
		},
		"lists and shows keys": func(o operator) {
			o.ship("fail")
			o.ship("done")
			listed := o.run(0, "", "list --state in_doubt --job orders")
			o.expectMatch(listed, `^ID +STATE +CHANGED +CAUSE +SENT +LABEL\n\w{64}  in_doubt +\d+ s  threw idem.Error +20\S+Z +fail\n$`)
			o.expectMatch(o.run(0, "", "list --json --job other")+o.run(0, "", "list --json --older 1h"), "^$")
			o.expectMatch(o.run(0, "", "list --json --status 5xx")+o.run(0, "", "list --json --status 2xx"), `^{.*"done".*}\n$`)
			id := regexp.MustCompile(`\w{64}`).FindString(listed)
			o.expectMatch(o.run(0, "", "get "+id), "(?m)^cause +threw$")
			o.expectMatch(o.run(0, "", "get --scope jobs done --scope orders"), `(?ms)^state +done$.*^status +200$`)
			o.run(1, "", "get other --job orders")
		},
		"resolves a key only with consent": func(o operator) {
			o.ship("fail")
			o.expectMatch(o.run(2, "", "resolve fail --job orders --retry"), "add --yes")
			o.run(1, "", `resolve fail --job orders --retry --yes --etag "0"`)
			expect(o.T, o.ship("fail"), "refused fail outcome-unknown")
			o.run(0, "", "resolve fail --job orders --retry --yes")
			expect(o.T, o.ship("fail"), "refused fail failed")
			o.run(0, `"1Z99"`, "resolve fail --job orders --result - --yes")
			expect(o.T, o.ship("fail"), "got fail 1Z99")
		},
		"replaces a response only on request": func(o operator) {
			const resolve = "resolve done --job orders --response - --yes"
			const response = `{"status": 503, "headers": {"X-Try": [1, "b"]}, "body": {"id": 12345678901234567890}}`
			o.ship("done")
			o.expectMatch(o.run(1, response, resolve+" --force"), "--replace")
			o.expectMatch(o.run(1, response, resolve+" --replace"), "--force")
			o.run(0, response, resolve+" --replace --force")
			o.expectMatch(o.run(0, "", "get done --job orders"),
				`(?s)\["X-Try","1"\],\["X-Try","b"\],\["Content-Type","application/json"\].*{"id":12345678901234567890}`)
			o.run(0, `{"status": 200, "body": "\u001b[2Jя\u2028\u202e"}`, resolve+" --replace")
			o.expectMatch(o.run(0, "", "get done --job orders"), `body +\\u001b\[2Jя\\u2028\\u202e`)
			for _, wrong := range []string{"{", "[]", `{"body": 1}`, `{"status": 200, "bdy": 1}`} {
				o.run(2, wrong, resolve+" --replace")
			}
		},
		"names a mistake, and shows no password": func(o operator) {
			o.expectMatch(o.run(0, "", "--help")+o.run(0, "", "--version"), `(?s)--single-statement.*\n\d+\.\d+`)
			for words, cause := range map[string]string{
				"":                                     "one of the commands",
				"list memory:":                         "only its own process",
				"list a b":                             "too many",
				"list --job a --scope b":               "either",
				"get order-1":                          "with --scope or --job",
				"resolve a --job b":                    "give one of",
				"init --single-statement":              "needs --print",
				"init --upgrade":                       "for a postgres:// store",
				"init --print=postgres://me:s3cret@/a": "^idem: --print takes no value\n[^:]*$",
			} {
				o.expectMatch(o.run(2, "", words), cause)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			story(operator{t, program, "sqlite:" + t.TempDir() + "?single_server=yes&timeout=30s"})
		})
	}
}

func TestTheCommandSaysWhyItCannotUseAStore(t *testing.T) {
	said := catchStderr(t)
	expect(t, idem.RunCommand([]string{"list", "sqlite:" + t.TempDir() + "?single_server=yes"}), 3)
	expect(t, idem.RunCommand([]string{"list", nameAbsentStore(t) + "?timeout=100ms"}), 3)
	operator{T: t}.expectMatch(said(), `(?s)modernc.org/sqlite.*idem.RunCommand.*See Idem's warnings`)
}
