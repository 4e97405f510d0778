package rowfile

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
)

// DetectFormat returns a JSON lines or CSV format for r, depending on its first non-blank character. Empty input counts
// as JSON lines. If the error is [ErrNoField], the format is still usable.
func DetectFormat(r io.Reader, columns Columns) (Format, error) {
	input := feedOf(r)
	if text := input.peekText(); len(text) > 0 && text[0] != '{' && text[0] != '[' {
		return NewCSV(input, 0, columns)
	}
	rows := NewJSONLines(input, columns)
	return rows, rows.Check()
}

// IsFormatError reports whether err means that no row of the input can be read, so that the user must change the input
// or the flags.
func IsFormatError(err error) bool {
	return errors.Is(err, ErrHeader) || errors.Is(err, ErrNoText) ||
		errors.Is(err, ErrNotLines) || errors.Is(err, ErrLineEnds)
}

// FormatNameOf returns "csv", "tsv" or "jsonl" according to a file's extension, ignoring that of any compression. It
// returns "" for an unknown extension.
func FormatNameOf(path string) string {
	_, inner := CompressionOf(path)
	switch ext := strings.ToLower(strings.TrimPrefix(filepath.Ext(inner), ".")); ext {
	case "csv", "tsv", "jsonl":
		return ext
	case "tab":
		return "tsv"
	case "json", "ndjson":
		return "jsonl"
	}
	return ""
}
