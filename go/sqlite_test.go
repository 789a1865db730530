package idem_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"idem.invalid/middleware/idem"
)

// python/tests/test_sqlite.py has the engine's rules for this store.

func TestSQLiteNeedsADriverAndOneMachine(t *testing.T) {
	expect(t, idem.Init(t.Context(), "sqlite:"+t.TempDir()), nil)
	t.Setenv("FLY_APP_NAME", "shop")
	for options, words := range map[string]string{"": "add ?single_server=yes", "?single_server=yes": `import _ "modernc.org/sqlite"`} {
		if _, err := idem.Open("sqlite:" + t.TempDir() + options); !strings.Contains(fmt.Sprint(err), words) {
			t.Error(err)
		}
	}
}

// buildWorker returns the path of a program that has a driver for SQLite.
func buildWorker(t *testing.T) string {
	program := filepath.Join(t.TempDir(), "ship")
	if said, err := exec.Command("go", "build", "-C", "testdata/sqlite", "-buildvcs=false", "-o", program).CombinedOutput(); err != nil {
		t.Fatal(err, string(said))
	}
	return program
}

func TestSQLiteKeepsAnAnswerAndADoubtThroughAKill(t *testing.T) {
	directory, program := t.TempDir(), buildWorker(t)
	startWorker := func(said *journal) (ship func(key string) string, kill func()) {
		worker := exec.Command(program, "sqlite:"+directory+"?single_server=yes&timeout=30s")
		worker.Stderr = said
		keys, lines := must(worker.StdinPipe()), bufio.NewScanner(must(worker.StdoutPipe()))
		expect(t, worker.Start(), nil)
		kill = func() {
			worker.Process.Kill()
			worker.Wait()
		}
		t.Cleanup(kill)
		return func(key string) string {
			fmt.Fprintln(keys, key)
			for lines.Scan() && strings.HasPrefix(lines.Text(), "ran done") {
			}
			return lines.Text()
		}, kill
	}

	ship, kill := startWorker(newJournal(t))
	first := ship("done")
	expect(t, list(strings.HasPrefix(first, "got"), strings.HasPrefix(ship("hold"), "ran")), list(true, true))
	kill()
	said, otherSaid := newJournal(t), newJournal(t)
	ship, _ = startWorker(said)
	expect(t, ship("done"), first)
	await(t, "the doubt", func() bool { return ship("hold") == "refused hold outcome-unknown" })
	expect(t, must(os.Stat(filepath.Join(directory, "idem.sqlite3"))).Mode(), os.FileMode(0o600))

	// After the loss of the file, this worker and a new one share the next.
	expect(t, os.Remove(filepath.Join(directory, "idem.sqlite3")), nil)
	other, _ := startWorker(otherSaid)
	second := other("done")
	await(t, "the new file", func() bool { return ship("done") == second })
	said.await(t, "can be executed again")

	// A running worker also reports a loss that no other has repaired, and creates the next file itself.
	expect(t, os.Remove(filepath.Join(directory, "idem.sqlite3")), nil)
	third := other("done")
	expect(t, list(strings.HasPrefix(third, "got"), third == second, ship("done")), list(true, false, third))
	otherSaid.await(t, "can be executed again")
}
