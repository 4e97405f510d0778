package console

import (
	"bytes"
	"encoding/json"
	"html/template"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// templateFuncs format values for the templates. None returns HTML, so the templates escape all text.
var templateFuncs = template.FuncMap{
	"age":         formatAge,
	"ago":         kms.FormatAgo,
	"calledKey":   kms.CalledKeyWarning,
	"callers":     auditCallers,
	"count":       formatCount,
	"date":        cliout.FormatDate,
	"day":         func(t time.Time) string { return t.UTC().Format(time.DateOnly) },
	"excerpt":     excerpt,
	"expiresSoon": expiresSoon,
	"shortID":     func(id string) string { return id[:min(len(id), 8)] + "…" },
	"has":         slices.Contains[[]string],
	"indent":      indentJSON,
	"interval":    cli.FormatInterval,
	"join":        func(items []string) string { return strings.Join(items, ", ") },
	"minus":       func(a, b int) int { return a - b },
	"number":      func(n int) string { return cliout.FormatNumber(uint64(n)) },
	"number64":    func(n int64) string { return cliout.FormatNumber(uint64(n)) },
	"unsigned":    cliout.FormatNumber,
	"rfc3339":     func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
	"sentence":    sentence,
	"time":        formatTime,
}

func formatCount(n int, singular, plural string) string {
	return cliout.FormatCount(uint64(n), singular, plural)
}

// formatAge returns the whole days since an RFC 3339 time. It returns other text unchanged.
func formatAge(at string) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return at
	}
	days := int(time.Since(t) / (24 * time.Hour))
	if days < 1 {
		return "under a day"
	}
	return formatCount(days, "day", "days")
}

// formatTime returns an RFC 3339 time to the second in UTC, without the zone. It returns other text unchanged.
func formatTime(at string) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return at
	}
	return t.UTC().Format(time.DateTime)
}

// escapeBidi replaces each bidirectional control character in a page with a visible escape, as the command line does.
// Such a character reorders the text around it, so that one name can look like another. Links are unaffected, because
// they are percent-encoded.
func escapeBidi(page string) string {
	var escaped strings.Builder
	escaped.Grow(len(page))
	for _, r := range page {
		if r > unicode.MaxASCII && unicode.Is(unicode.Bidi_Control, r) {
			escaped.WriteString(cliout.Printable(string(r)))
		} else {
			escaped.WriteRune(r)
		}
	}
	return escaped.String()
}

// excerpt shortens a long description for a list.
func excerpt(text string) string {
	const maxChars = 160
	if chars := []rune(text); len(chars) > maxChars {
		return string(chars[:maxChars]) + "…"
	}
	return text
}

// sentence capitalizes a message that starts with an ordinary word, and ends it with a period.
func sentence(text string) string {
	word, _, _ := strings.Cut(text, " ")
	isName := strings.ContainsFunc(word, func(r rune) bool { return !unicode.IsLetter(r) })
	if !isName && word != "" {
		first, size := utf8.DecodeRuneInString(text)
		text = string(unicode.ToUpper(first)) + text[size:]
	}
	return strings.TrimSuffix(text, ".") + "."
}

// indentJSON lays out a JSON document. It returns other text, such as a truncated statement, unchanged.
func indentJSON(text string) string {
	var indented bytes.Buffer
	if json.Indent(&indented, []byte(text), "", "  ") != nil {
		return text
	}
	return indented.String()
}
