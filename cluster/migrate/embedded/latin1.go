package embedded

import "unicode/utf8"

// fromLatin1 appends a byte for each character of a UTF-8 text, up to the first that Latin-1 lacks. Protocol 2 of
// Python's pickle writes bytes as such characters, and so do the binary strings of JavaScript.
func fromLatin1(data, text []byte) []byte {
	for len(text) > 0 {
		c, length := utf8.DecodeRune(text)
		if c > 0xff {
			break
		}
		data = append(data, byte(c))
		text = text[length:]
	}
	return data
}
