package cli

import (
	"strconv"
	"strings"
	"time"
)

// ShellQuote makes text one word for a POSIX shell.
func ShellQuote(text string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=:,./@%"
	if text != "" && strings.Trim(text, plain) == "" {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Day is the date of an API time.
func Day(t string) string { return t[:min(len(time.DateOnly), len(t))] }

// Grouped writes a number in groups of three digits.
func Grouped(n uint64) string {
	text := strconv.FormatUint(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + " " + text[i:]
	}
	return text
}

// Moment is a time as messages name it.
func Moment(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }

// Counted is a number and what it counts, such as "1,024 keys".
func Counted(n uint64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return Grouped(n) + " " + many
}
