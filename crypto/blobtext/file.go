package blobtext

import (
	"bytes"
	"encoding/binary"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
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

// order returns the byte order of a UTF-16 mark, or nil for UTF-8.
func (m byteOrderMark) order() binary.ByteOrder {
	switch m {
	case bomUTF16LE:
		return binary.LittleEndian
	case bomUTF16BE:
		return binary.BigEndian
	}
	return nil
}

// decode converts the content after the mark to UTF-8. An odd length or a surrogate cannot occur in an encoded
// ciphertext, and is converted to a NUL so that isText rejects the result.
func (m byteOrderMark) decode(content []byte) []byte {
	order := m.order()
	if order == nil {
		return content
	}
	if len(content)%2 != 0 {
		return []byte{0}
	}
	var text []byte
	for i := 0; i < len(content); i += 2 {
		r := rune(order.Uint16(content[i:]))
		if utf16.IsSurrogate(r) {
			r = 0
		}
		text = utf8.AppendRune(text, r)
	}
	return text
}

// append appends the mark, followed by the ASCII text in the mark's encoding.
func (m byteOrderMark) append(dst, text []byte) []byte {
	dst = append(dst, m...)
	order := m.order()
	if order == nil {
		return append(dst, text...)
	}
	for _, unit := range utf16.Encode([]rune(string(text))) {
		var pair [2]byte
		order.PutUint16(pair[:], unit)
		dst = append(dst, pair[:]...)
	}
	return dst
}
