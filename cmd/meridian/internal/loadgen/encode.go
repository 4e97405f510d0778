package loadgen

import (
	"maps"
	"slices"
	"strings"
)

// encodeParams returns the canonical query string that both signature versions sign: the escaped parameters, sorted by
// name.
func encodeParams(params map[string]string) string {
	var b strings.Builder
	for i, name := range slices.Sorted(maps.Keys(params)) {
		if i > 0 {
			b.WriteByte('&')
		}
		b.WriteString(escape(name) + "=" + escape(params[name]))
	}
	return b.String()
}

// escape percent-encodes all bytes except the unreserved characters of RFC 3986.
func escape(s string) string {
	return string(appendEscaped(make([]byte, 0, len(s)+len(s)/4), []byte(s)))
}

// appendEscaped appends text to dst, percent-encoding every byte that is not an unreserved character.
func appendEscaped(dst, text []byte) []byte {
	const digits = "0123456789ABCDEF"
	for _, c := range text {
		if isUnreserved(c) {
			dst = append(dst, c)
		} else {
			dst = append(dst, '%', digits[c>>4], digits[c&15])
		}
	}
	return dst
}

// escapedLen returns the number of bytes that appendEscaped would append for text.
func escapedLen(text []byte) int {
	n := len(text)
	for _, c := range text {
		if !isUnreserved(c) {
			n += 2
		}
	}
	return n
}

func isUnreserved(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' ||
		c == '-' || c == '_' || c == '.' || c == '~'
}
