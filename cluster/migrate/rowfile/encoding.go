package rowfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"meridian/store/textfile"
)

// ErrNoText means that the input is a binary file of a known kind, or UTF-32.
var ErrNoText = errors.New("the input is not text")

// binaryKinds describes, by their first bytes, the binary files that users mistake for text.
var binaryKinds = map[string]string{
	"PK\x03\x04":       "a zip archive or an Excel workbook (.xlsx); extract it, or save it as CSV",
	"\xd0\xcf\x11\xe0": "an old Excel workbook (.xls); save it as CSV",
}

// rejectBinary returns [ErrNoText] if r starts like a known binary file.
func rejectBinary(r *bufio.Reader) error {
	prefix, err := r.Peek(4)
	if err != nil && err != io.EOF {
		return err
	}
	if kind := binaryKinds[string(prefix)]; kind != "" {
		return fmt.Errorf("%w but %s", ErrNoText, kind)
	}
	return nil
}

// decodeToUTF8 is [textfile.NewReader], but returns [ErrNoText] for UTF-32 and for a known binary file.
func decodeToUTF8(r *bufio.Reader) (io.Reader, error) {
	if err := rejectBinary(r); err != nil {
		return nil, err
	}
	text, err := textfile.NewReader(r)
	if errors.Is(err, textfile.ErrUTF32) {
		return nil, fmt.Errorf("%w in UTF-8 or UTF-16: it %w", ErrNoText, err)
	}
	return text, err
}
