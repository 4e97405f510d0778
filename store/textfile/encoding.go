package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"unicode"
	"unicode/utf8"

	textunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrUTF32 means that a text is in UTF-32. Its message continues a sentence about the file.
var ErrUTF32 = errors.New("is UTF-32: save it as UTF-8")

// NewReader converts a stream of any length to UTF-8 if it is UTF-16, and passes other data through. It removes the
// byte order mark of UTF-16 and changes nothing else. Its buffers are not wiped.
func NewReader(r *bufio.Reader) (io.Reader, error) {
	start, err := r.Peek(4)
	if err != nil && err != io.EOF {
		return nil, err
	}
	decoder, err := decoderFor(start)
	switch {
	case err != nil:
		return nil, err
	case decoder == nil:
		return r, nil
	}
	return transform.NewReader(r, decoder), nil
}

// toUTF8 is [NewReader] for bytes in memory. The result is the only copy that it makes.
func toUTF8(data []byte) ([]byte, error) {
	decoder, err := decoderFor(data)
	switch {
	case err != nil:
		return nil, err
	case decoder == nil:
		return bytes.Clone(data), nil
	case len(data)%2 != 0:
		return nil, errors.New("is UTF-16 that was truncated or appended to: save it as UTF-8")
	}
	text := make([]byte, len(data)/2*3) // the longest possible result, because growing would leave copies
	n, _, err := decoder.Transform(text, data, true)
	return text[:n], err
}

// decoderFor returns the decoder for a text with these first bytes, or nil if the text is not UTF-16.
func decoderFor(start []byte) (transform.Transformer, error) {
	switch {
	case bytes.HasPrefix(start, []byte("\xff\xfe\x00\x00")), bytes.HasPrefix(start, []byte("\x00\x00\xfe\xff")):
		return nil, ErrUTF32
	case isUTF16(start, binary.LittleEndian):
		return textunicode.UTF16(textunicode.LittleEndian, textunicode.UseBOM).NewDecoder(), nil
	case isUTF16(start, binary.BigEndian):
		return textunicode.UTF16(textunicode.BigEndian, textunicode.UseBOM).NewDecoder(), nil
	}
	return nil, nil
}

// isUTF16 recognizes UTF-16 by its byte order mark, or by two characters of ASCII or whitespace. The first of them must
// have a zero byte, which no text in UTF-8 has.
func isUTF16(start []byte, order binary.ByteOrder) bool {
	char := func(i int) rune { return rune(order.Uint16(start[2*i:])) }
	isPlain := func(r rune) bool { return r > 0 && r < utf8.RuneSelf || unicode.IsSpace(r) }
	return len(start) >= 2 && char(0) == '\ufeff' ||
		len(start) >= 4 && char(0) <= unicode.MaxLatin1 && isPlain(char(0)) && isPlain(char(1))
}
