package blobtext

import (
	"bytes"
	"encoding/binary"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// mark is the byte order mark with which a file begins.
type mark string

const (
	markUTF8  mark = "\xef\xbb\xbf"
	markUTF16 mark = "\xff\xfe" // little endian, as Windows writes it
	markOther mark = "\xfe\xff" // big endian
)

// ParseFile reads the ciphertext of a file that holds nothing else: as text in one of the forms, or as it is. Text in no form
// is none; the error is [ErrForm].
func ParseFile(content []byte) (blob []byte, form *Form, err error) {
	text := content
	of := mark("")
	for _, m := range []mark{markUTF8, markUTF16, markOther} {
		if bytes.HasPrefix(content, []byte(m)) {
			text = m.decode(content[len(m):])
			of = m
		}
	}
	if !isText(text) {
		return content, &Form{code: raw}, nil
	}
	blob, form, err = Parse(text, make([]byte, Room(len(text))))
	if err != nil || of == "" {
		return blob, form, err
	}
	if form == nil {
		form = new(Form)
	}
	form.mark = of
	return blob, form, nil
}

// isText says that data is characters that a terminal shows.
func isText(data []byte) bool {
	return utf8.Valid(data) && !bytes.ContainsFunc(data, func(r rune) bool { return !unicode.IsPrint(r) && !unicode.IsSpace(r) })
}

// order is that of the bytes of UTF-16; nil for UTF-8.
func (m mark) order() binary.ByteOrder {
	switch m {
	case markUTF16:
		return binary.LittleEndian
	case markOther:
		return binary.BigEndian
	}
	return nil
}

// decode makes UTF-8 of what stands behind the mark. What no ciphertext has becomes no text.
func (m mark) decode(content []byte) []byte {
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

// append appends the mark and a text of ASCII.
func (m mark) append(dst, text []byte) []byte {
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
