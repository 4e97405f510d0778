package embedded

import (
	"bytes"
	"encoding/binary"
)

// The loops over all input handle a word of eight bytes at a time.
const (
	wordBytes = 8
	eachByte  = 0x0101010101010101 // a factor that repeats a byte
	highBits  = 0x80 * eachByte
)

// minTextBytes is the length from which text within binary data is decoded. No encoded header is shorter.
const minTextBytes = 48

// escapes lists the escape sequences of JSON, YAML, URLs and XML that can interrupt Base64 or hexadecimal, by their
// first character. White space and padding need no replacement, unless they can separate the numbers of a list.
var escapes = [256][]struct{ sequence, replacement string }{
	'\\': {
		{`\n`, " "}, {`\r`, ""}, {`\t`, " "}, {`\u000a`, ""}, {`\u000d`, ""}, {`\u003d`, ""},
		{`\u002b`, "+"}, {`\u002f`, "/"},
	},
	'%': {{"%0a", ""}, {"%0d", ""}, {"%20", ""}, {"%3d", ""}, {"%2b", "+"}, {"%2f", "/"}},
	'&': {
		{"&#10;", ""}, {"&#13;", ""}, {"&#xa;", ""}, {"&#xd;", ""}, {"&#x0a;", ""}, {"&#x0d;", ""},
		{"&#43;", "+"}, {"&#x2b;", "+"}, {"&#47;", "/"}, {"&#x2f;", "/"},
	},
}

const maxEscapeBytes = 6

// textFilter extracts the text from a stream, and replaces its escape sequences.
type textFilter struct {
	held []byte // the last characters, in which an escape sequence may have begun
	text []byte
}

// end returns the text that was held back.
func (f *textFilter) end() []byte {
	if len(f.held) == 0 {
		return nil
	}
	text := f.filter([]byte("      "))
	f.held = f.held[:0]
	return text
}

// filter returns the text in the next part of the stream. The result is valid until the next call.
func (f *textFilter) filter(data []byte) []byte {
	escaped := appendText(f.held, data)
	text := f.text[:0]
	at := 0
	for at+maxEscapeBytes <= len(escaped) {
		if escapes[escaped[at]] != nil {
			replacement, length := matchEscape(escaped[at:])
			text = append(text, replacement...)
			at += length
			continue
		}
		end := at + 1
		for end+wordBytes <= len(escaped) && !mayHaveEscape(binary.LittleEndian.Uint64(escaped[end:])) {
			end += wordBytes
		}
		for end < len(escaped) && escapes[escaped[end]] == nil {
			end++
		}
		text = append(text, escaped[at:end]...)
		at = end
	}
	f.held = append(escaped[:0], escaped[at:]...)
	f.text = text
	return text
}

// mayHaveEscape reports whether a word of ASCII has the first character of one of the escapes.
func mayHaveEscape(w uint64) bool {
	equal := func(c uint64) uint64 { return (w ^ c*eachByte) - eachByte } // sets the high bit of a byte that is c
	return (equal('\\')|equal('%')|equal('&'))&highBits != 0
}

// isPrintable reports whether all bytes of a word are printable ASCII.
func isPrintable(w uint64) bool { return (w|(w-' '*eachByte)|(w+eachByte))&highBits == 0 }

// matchEscape returns the replacement and the length of the escape sequence at the start of text. For an unknown
// sequence, it drops only the first character.
func matchEscape(text []byte) (replacement string, length int) {
	for _, e := range escapes[text[0]] {
		mayMatch := text[1]|' ' == e.sequence[1] // in either case; it saves most comparisons
		if mayMatch && bytes.EqualFold(text[:len(e.sequence)], []byte(e.sequence)) {
			return e.replacement, len(e.sequence)
		}
	}
	return "", 1
}

// appendText appends each run of text that has minTextBytes, or that may continue in another part of the stream. It
// drops zero bytes, which turns UTF-16 into ASCII.
func appendText(text, data []byte) []byte {
	for at := 0; at < len(data); at = nextRun(data, at+1, &isText) {
		for at < len(data) && isText[data[at]] {
			if data[at] == 0 {
				at++
				continue
			}
			end := at + 1
			for end+wordBytes <= len(data) && isPrintable(binary.LittleEndian.Uint64(data[end:])) {
				end += wordBytes
			}
			for end < len(data) && isText[data[end]] && data[end] != 0 {
				end++
			}
			text = append(text, data[at:end]...)
			at = end
		}
	}
	return text
}

// nextRun returns the start of the next run of some ASCII characters that has minTextBytes or reaches the end of data.
// It checks each candidate from its end, and so skips most other bytes.
func nextRun(data []byte, from int, isInRun *[256]bool) int {
	const lastWord = minTextBytes - wordBytes
	for from < len(data) {
		if from+minTextBytes <= len(data) && binary.LittleEndian.Uint64(data[from+lastWord:])&highBits != 0 {
			from += lastWord + 1
			continue
		}
		start := min(from+minTextBytes, len(data))
		for start > from && isInRun[data[start-1]] {
			start--
		}
		if start == from {
			break
		}
		from = start
	}
	return from
}

// isText is true for the bytes of printable ASCII and white space, in UTF-8 or UTF-16.
var isText = func() (table [256]bool) {
	for c := range table {
		table[c] = c >= ' ' && c <= '~' || c >= '\t' && c <= '\r' || c == 0
	}
	return table
}()
