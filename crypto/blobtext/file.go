package blobtext

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	textencoding "golang.org/x/text/encoding"
	textunicode "golang.org/x/text/encoding/unicode"
)

// byteOrderMark is the byte order mark (BOM) at the start of a file.
type byteOrderMark string

const (
	bomUTF8    byteOrderMark = "\xef\xbb\xbf"
	bomUTF16LE byteOrderMark = "\xff\xfe" // as written by Windows
	bomUTF16BE byteOrderMark = "\xfe\xff"
)

// ParseFile returns the ciphertext in a file that holds nothing else, either as text or as binary data. Any content
// that is not printable text counts as binary and is returned as it is, not copied. ParseFile returns [ErrForm] if the
// content is empty, or is printable text in none of the supported forms.
func ParseFile(content []byte) (blob []byte, form *Form, err error) {
	text := content
	bom := byteOrderMark("")
	for _, m := range []byteOrderMark{bomUTF8, bomUTF16LE, bomUTF16BE} {
		if bytes.HasPrefix(content, []byte(m)) {
			text = m.decode(content[len(m):])
			bom = m
		}
	}
	if !isText(text) {
		return content, &Form{encoding: binaryData}, nil
	}
	blob, form, err = Parse(text, make([]byte, MaxDecodedLen(len(text))))
	if err != nil || bom == "" {
		return blob, form, err
	}
	if form == nil {
		form = new(Form)
	}
	form.bom = bom
	return blob, form, nil
}

// isText reports whether data is UTF-8 that consists of printable characters and whitespace.
func isText(data []byte) bool {
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) && !unicode.IsSpace(r) }
	return utf8.Valid(data) && !bytes.ContainsFunc(data, isUnprintable)
}

// utf16 returns the encoding of a UTF-16 mark, or nil for UTF-8.
func (m byteOrderMark) utf16() textencoding.Encoding {
	switch m {
	case bomUTF16LE:
		return textunicode.UTF16(textunicode.LittleEndian, textunicode.IgnoreBOM)
	case bomUTF16BE:
		return textunicode.UTF16(textunicode.BigEndian, textunicode.IgnoreBOM)
	}
	return nil
}

// decode converts the content after the mark to UTF-8. An odd length or a surrogate cannot occur in an encoded
// ciphertext, so the result is then a NUL, which isText rejects.
func (m byteOrderMark) decode(content []byte) []byte {
	if m.utf16() == nil {
		return content
	}
	text, err := m.utf16().NewDecoder().Bytes(content)
	if err != nil || bytes.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneError }) {
		return []byte{0}
	}
	return text
}

// append appends the mark, followed by the ASCII text in the mark's encoding.
func (m byteOrderMark) append(dst, text []byte) []byte {
	if m.utf16() != nil {
		text, _ = m.utf16().NewEncoder().Bytes(text) // UTF-16 can encode any text
	}
	return append(append(dst, m...), text...)
}
