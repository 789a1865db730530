package idem

import (
	"regexp"
	"slices"
	"strings"
)

var (
	commentsAndTexts = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/|\be'(?:[^'\\]|\\.)*'|'[^']*'|\$[a-z_]*\$.*\$[a-z_]*\$`)

	// After a semicolon, END can also close the body of a trigger.
	endingSQL = regexp.MustCompile(`(?:^\s*end|(?:^|;)\s*(?:commit|abort|rollback))(?:\s+(?:work|transaction))?\s*(?:;|$|and\b)`)

	readingSQL = regexp.MustCompile(`^\s*(?:select|show|set|lock)\b[^;]*;?\s*$`)
	callInSQL  = regexp.MustCompile(`(\w+)"?\s*\(`)

	// Before a parenthesis, any other word may name a function that writes.
	harmlessWords = strings.Fields("select from join on using where and or not in any exists as " +
		"cast coalesce count sum min max lower upper now")
)

// readStatement judges SQL by its text. The cursor of declareGuard stops a COMMIT that this misses,
// but only in PostgreSQL.
func readStatement(text string) (endsTransaction, mayWrite bool) {
	text = commentsAndTexts.ReplaceAllLiteralString(strings.ToLower(text), " ")
	if !readingSQL.MatchString(text) {
		return endingSQL.MatchString(text), true
	}
	isUnknown := func(call []string) bool { return !slices.Contains(harmlessWords, call[1]) }
	return false, slices.ContainsFunc(callInSQL.FindAllStringSubmatch(text, -1), isUnknown)
}
