package provider

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	redacted           = "[redacted]"
	maxDiagnosticRunes = 400
)

// encodedKey matches text that may be a key in Base64 or in hexadecimal, with or without separators.
var encodedKey = regexp.MustCompile(`[A-Za-z0-9+/]{40,}=*|[\w-]{43,}=*|(?:[[:xdigit:]]{2,8}[ :]+){7,}[[:xdigit:]]*`)

// diagnostic turns a provider's error text into the end of a message: a colon and one short line, or "". Messages reach
// logs and /readyz, so it removes everything that looks like a key.
func diagnostic(text []byte) string {
	line := strings.Join(strings.Fields(string(text)), " ")
	if line == "" {
		return ""
	}
	if !utf8.ValidString(line) || strings.ContainsFunc(line, unicode.IsControl) {
		return ": its error output is not text"
	}
	runes := []rune(encodedKey.ReplaceAllLiteralString(line, redacted))
	if len(runes) > maxDiagnosticRunes {
		return ": " + string(runes[:maxDiagnosticRunes]) + "..."
	}
	return ": " + string(runes)
}

// interrupted returns the error of a call to a provider whose context has ended.
func interrupted(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		// This is not ctx.Err(), which callers would take for the end of their own deadline.
		return errors.New("timed out")
	}
	return ctx.Err()
}
