package idem

import (
	"regexp"
	"slices"
	"strings"
)

var (
	commentsAndTexts = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/|\be'(?:[^'\\]|\\.)*'|'[^']*'|\$[a-z_]*\$.*\$[a-z_]*\$`)

	// endingSQL matches SQL that ends the transaction. END counts only at the start of the text,
	// because after a semicolon it can also close the body of a trigger.
	endingSQL = regexp.MustCompile(`(?:^\s*end|(?:^|;)\s*(?:commit|abort|rollback))(?:\s+(?:work|transaction))?\s*(?:;|$|and\b)`)

	readingSQL = regexp.MustCompile(`^\s*(?:select|show|set|lock)\b[^;]*;?\s*$`)
	callInSQL  = regexp.MustCompile(`(\w+)"?\s*\(`)

	// These words may precede a parenthesis in a read-only statement. Any other word there may name
	// a function that writes.
	harmlessWords = strings.Fields("select from join on using where and or not in any exists as " +
		"cast coalesce count sum min max lower upper now")
)

// readStatement guesses from the SQL text whether a statement ends the transaction, and whether it may
// write. If it misses a COMMIT, the cursor in declareGuard makes that COMMIT fail, but only in
// PostgreSQL.
func readStatement(text string) (endsTransaction, mayWrite bool) {
	text = commentsAndTexts.ReplaceAllLiteralString(strings.ToLower(text), " ")
	if !readingSQL.MatchString(text) {
		return endingSQL.MatchString(text), true
	}
	isUnknown := func(call []string) bool { return !slices.Contains(harmlessWords, call[1]) }
	return false, slices.ContainsFunc(callInSQL.FindAllStringSubmatch(text, -1), isUnknown)
}
