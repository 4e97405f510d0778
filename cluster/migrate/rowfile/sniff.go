package rowfile

import (
	"errors"
	"io"
)

// DetectFormat returns a JSON lines or CSV format for r, depending on its first non-blank character.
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
