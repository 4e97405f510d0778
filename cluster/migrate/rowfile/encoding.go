package rowfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrNoText means that the input is a binary file of a known kind.
var ErrNoText = errors.New("the input is not text")

// binaryKinds describes, by their first bytes, the binary files that users mistake for text.
var binaryKinds = map[string]string{
	"PK\x03\x04":       "a zip archive or an Excel workbook (.xlsx); extract it, or save it as CSV",
	"\xd0\xcf\x11\xe0": "an old Excel workbook (.xls); save it as CSV",
}

// decodeToUTF8 converts text with a UTF-16 byte order mark, as Windows programs write it, to UTF-8. It passes other
// text through, and returns [ErrNoText] for a known binary file.
func decodeToUTF8(r io.Reader) (io.Reader, error) {
	prefix := make([]byte, 4)
	n, err := io.ReadFull(r, prefix)
	if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
		return nil, err
	}
	prefix = prefix[:n]
	if kind := binaryKinds[string(prefix)]; kind != "" {
		return nil, fmt.Errorf("%w but %s", ErrNoText, kind)
	}
	r = io.MultiReader(bytes.NewReader(prefix), r)
	if bytes.HasPrefix(prefix, []byte("\xff\xfe")) || bytes.HasPrefix(prefix, []byte("\xfe\xff")) {
		return transform.NewReader(r, unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder()), nil
	}
	return r, nil
}
