package policy

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// DescribeSyntaxError returns the line of a JSON syntax error in document, and a reason for the document's author. It
// names the common mistakes, which the parser reports as one unexpected byte.
func DescribeSyntaxError(document string, err *json.SyntaxError) (line int, reason string) {
	// The offset includes all bytes of the unexpected character.
	end := min(int(err.Offset), len(document))
	_, size := utf8.DecodeLastRuneInString(document[:end])
	at := end - size
	before := document[:at]
	line = 1 + strings.Count(before, "\n")
	if !strings.HasPrefix(err.Error(), "invalid character") {
		return line, err.Error()
	}
	r, _ := utf8.DecodeRuneInString(document[at:])
	const curlyQuotes = "“”„‘’"
	switch {
	case (r == '}' || r == ']') && strings.HasSuffix(strings.TrimSpace(before), ","):
		return line, fmt.Sprintf("JSON does not allow a trailing comma: remove the comma before %q", r)
	case r == '#' || strings.HasPrefix(document[at:], "//") || strings.HasPrefix(document[at:], "/*"):
		return line, "JSON does not allow comments: remove the comment"
	case r == '\'':
		return line, `JSON does not allow single quotes: use "`
	case strings.ContainsRune(curlyQuotes, r):
		return line, fmt.Sprintf(`%c (%[1]U) is a curly quote: replace it with "`, r)
	case r == '\u00a0':
		return line, "a no-break space (U+00A0) is not a space in JSON: replace it with an ordinary space"
	case r > unicode.MaxASCII:
		return line, fmt.Sprintf("invalid character %q (%[1]U): outside of strings, JSON allows only ASCII", r)
	case strings.ContainsAny(before[strings.LastIndexByte(before, '\n')+1:], curlyQuotes):
		return line, err.Error() + `; if a curly quote on this line should end a string, replace it with "`
	}
	return line, err.Error()
}
