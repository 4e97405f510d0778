package textfile

import (
	"strings"
	"unicode"
)

// FoldName returns the name of a field or column in lower case, and without blanks, "-" and "_". Names with the same
// result are spellings of one name, such as context_to, contextTo and "Context To".
func FoldName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || unicode.IsSpace(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}
