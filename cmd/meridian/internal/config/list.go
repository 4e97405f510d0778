package config

import (
	"slices"
	"strings"
)

// Lines returns the lines of a flag or variable that are not blank, without their line endings and without a byte order
// mark. Such a value often comes from a file, as in "$(cat FILE)".
func Lines(text string) []string {
	isLineEnd := func(r rune) bool { return r == '\n' || r == '\r' }
	lines := strings.FieldsFunc(strings.TrimPrefix(text, "\ufeff"), isLineEnd)
	return slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
}

// SplitList returns the items of a list that commas or line breaks separate, without the blanks around them. It skips
// blank lines, but returns an empty item for a comma that lacks a value on one side.
func SplitList(text string) []string {
	var items []string
	lines := Lines(text)
	for i, line := range lines {
		if i < len(lines)-1 { // a comma and a line break are one separator
			line = strings.TrimSuffix(strings.TrimSpace(line), ",")
		}
		for item := range strings.SplitSeq(line, ",") {
			items = append(items, strings.TrimSpace(item))
		}
	}
	return items
}

// TrimVariable removes the blanks and line breaks that files and editors leave at the end of a variable's value.
func TrimVariable(value string) string { return strings.TrimRight(value, " \t\r\n") }
