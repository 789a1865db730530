package command

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"
	"unicode"
)

// makePrintable escapes control characters, because keys and bodies come from clients, and must not
// control the terminal.
func makePrintable(text string) string {
	var printable strings.Builder
	for _, c := range text {
		if unicode.In(c, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) {
			fmt.Fprintf(&printable, `\u%04x`, c)
		} else {
			printable.WriteRune(c)
		}
	}
	return printable.String()
}

func complain(log *os.File, message string) {
	spellFlags := strings.NewReplacer("replace=true", "--replace", "force=true", "--force")
	lines := strings.Split(spellFlags.Replace(message), "\n")
	for n, line := range lines {
		lines[n] = makePrintable(line)
	}
	fmt.Fprintln(log, "idem:", strings.Join(lines, "\n"))
}

func formatRow(id, state, age, cause, sent, label string) string {
	return makePrintable(fmt.Sprintf("%-64s  %-8s  %8s  %-20s  %-20s  %s", id, state, age, cause, sent, label))
}

func formatListed(document json.RawMessage) (string, error) {
	var key struct {
		ID, State, Cause, Error, Label string
		Age                            float64 `json:"age_ms"`
		SentAt                         string  `json:"sent_at"`
	}
	if err := json.Unmarshal(document, &key); err != nil {
		return "", err
	}
	age, cause := fmt.Sprintf("%.0f s", key.Age/1000), cmp.Or(key.Cause, "-")+" "+key.Error
	return formatRow(key.ID, key.State, age, cause, cmp.Or(key.SentAt, "-"), key.Label), nil
}

// formatKey returns a line for each member of the key, and then for each member of its response.
func formatKey(document json.RawMessage) (string, error) {
	members, err := listMembers(document)
	if err != nil {
		return "", err
	}
	var lines, ofResponse []string
	for _, each := range members {
		if each.name != "response" {
			lines = append(lines, fmt.Sprintf("%-15s%s", each.name, makePrintable(spellValue(each.value))))
			continue
		}
		text, err := formatKey(each.value)
		if err != nil {
			return "", err
		}
		ofResponse = []string{text}
	}
	return strings.Join(append(lines, ofResponse...), "\n"), nil
}

// isTerminal takes every character device for a terminal, except the null device.
func isTerminal(file *os.File) bool {
	about, err := file.Stat()
	if err != nil || about.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(about, null)
}

// A progress is a line on the terminal, which shows that a listing is still reading keys. Hide it
// before any other output.
type progress struct {
	terminal *os.File // is nil if there is none
	started  time.Time
}

func newProgress(log *os.File) progress {
	if !isTerminal(log) {
		return progress{}
	}
	return progress{log, time.Now()}
}

func (p progress) show(found int) {
	p.replaceLine(fmt.Sprintf("idem: reading all keys: %d found in %.0f s", found, time.Since(p.started).Seconds()))
}

func (p progress) hide() { p.replaceLine("") }

// replaceLine returns the cursor to the start, so that a warning overwrites the line.
func (p progress) replaceLine(text string) {
	if p.terminal != nil {
		fmt.Fprintf(p.terminal, "\x1b[K%s\r", text)
	}
}
