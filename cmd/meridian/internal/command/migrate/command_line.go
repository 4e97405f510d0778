package migrate

import (
	"strings"

	"meridian/cmd/meridian/internal/cli/cliout"
)

// shellWords returns a command line that can be pasted.
func shellWords(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = quoteWord(word)
	}
	return strings.Join(quoted, " ")
}

// quoteWord is like [cliout.ShellQuote], but prefers double quotes for a word with single ones, such as SQL.
func quoteWord(word string) string {
	if !strings.Contains(word, "'") || strings.ContainsAny(strings.ReplaceAll(word, "$.", ""), "$`\\\"!") {
		return cliout.ShellQuote(word)
	}
	return `"` + word + `"`
}
