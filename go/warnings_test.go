package idem_test

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// init makes runsTwice match each code with the harm REPEAT. A store's reports all have the code "store", so only their
// words tell the harm.
func init() {
	row := regexp.MustCompile(`(?m)^WARNING\(\w+, "([\w-]+)", REPEAT,(?:.*\n\t)*?(?:\.node_code = "([\w-]+)"|.*\)$)`)
	var codes []string
	for _, found := range row.FindAllStringSubmatch(string(must(os.ReadFile("../src/warnings/warnings.def"))), -1) {
		codes = append(codes, cmp.Or(found[2], found[1]))
	}
	runsTwice = regexp.MustCompile(`code=(` + strings.Join(codes, "|") + `)\s|(run twice|executed again).* code=store\s`)
}

func TestAWarningThatAKeyCanRunTwiceMustBeExpected(t *testing.T) {
	said := &journal{}
	said.expect("code=key-unreadable")
	for _, line := range []string{"code=key-unreadable", "code=in-doubt", "is full code=store", "code=not-finished", "can be executed again code=store"} {
		fmt.Fprintln(said, line)
	}
	expect(t, said.listUnexpected(), list("code=not-finished\n", "can be executed again code=store\n"))
}
