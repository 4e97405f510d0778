package cliout

import (
	"strconv"
	"strings"
	"time"
)

// shellEscapes writes quotes and backslashes outside the single quotes. Inside them, fish takes a backslash as an
// escape, so that a text could end the quoting early.
var shellEscapes = strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`)

// ShellQuote quotes text, if necessary, so that a POSIX shell, zsh and fish read it as one word.
func ShellQuote(text string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=:,./@%"
	if text != "" && strings.Trim(text, plain) == "" && text[0] != '=' { // zsh expands =NAME
		return text
	}
	return "'" + shellEscapes.Replace(text) + "'"
}

// FormatDate returns the date part of an RFC 3339 time.
func FormatDate(t string) string { return t[:min(len(time.DateOnly), len(t))] }

// FormatNumber formats n with a space between groups of three digits.
func FormatNumber(n uint64) string {
	text := strconv.FormatUint(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + " " + text[i:]
	}
	return text
}

// FormatTime formats a time for messages, such as "2026-01-02 15:04:05 UTC".
func FormatTime(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }

// FormatCount formats a number with the singular or plural of its noun, such as "1 key" or "1 024 keys".
func FormatCount(n uint64, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return FormatNumber(n) + " " + plural
}
