package rowfile

import (
	"errors"
	"io"
)

// NewRows reads rows in the format that the input turns out to have: JSON lines, or values below a header.
func NewRows(r io.Reader, columns Columns) (Format, error) {
	input := feedOf(r)
	if text := input.peekText(); len(text) > 0 && text[0] != '{' && text[0] != '[' {
		return NewCSV(input, 0, columns)
	}
	rows := NewJSONLines(input, columns)
	return rows, rows.Check()
}

// IsRefusal says that an input is of a kind of which no row is read, so that somebody has to give another one, or other flags.
func IsRefusal(err error) bool {
	return errors.Is(err, ErrHeader) || errors.Is(err, ErrNoText) || errors.Is(err, ErrNotLines) || errors.Is(err, ErrLineEnds)
}
