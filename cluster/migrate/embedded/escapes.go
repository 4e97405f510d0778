package embedded

import "encoding/hex"

// namedEscapes maps the character after a backslash to its byte. Only MySQL has \Z, and only Ruby and YAML have \e.
var namedEscapes = [256]byte{
	'a': '\a', 'b': '\b', 't': '\t', 'n': '\n', 'v': '\v', 'f': '\f', 'r': '\r', 'Z': 0x1a, 'e': 0x1b,
	'\\': '\\', '\'': '\'', '"': '"', '/': '/', '#': '#',
}

// unescape replaces the backslash escapes in text with their bytes, in place.
func unescape(text []byte) []byte {
	data := text[:0]
	for len(text) > 0 {
		c, length := unescapeFirst(text)
		data = append(data, c)
		text = text[length:]
	}
	return data
}

// unescapeFirst returns the first byte that text stands for, and the length of its spelling.
func unescapeFirst(text []byte) (c byte, length int) {
	if text[0] != '\\' || len(text) < 2 {
		return text[0], 1
	}
	switch kind := text[1]; {
	case namedEscapes[kind] != 0:
		return namedEscapes[kind], 2
	case kind == 'x' && len(text) >= len(`\xff`):
		length = len(`\xff`)
	case kind == 'u' && len(text) >= len(`\u00ff`) && string(text[2:4]) == "00":
		length = len(`\u00ff`)
	case kind-'0' < 4 && len(text) >= len(`\377`) && text[2]-'0' < 8 && text[3]-'0' < 8:
		return (kind-'0')<<6 | (text[2]-'0')<<3 | (text[3] - '0'), len(`\377`)
	case kind == '0':
		return 0, 2
	default:
		return '\\', 1
	}
	var decoded [1]byte
	if _, err := hex.Decode(decoded[:], text[length-2:length]); err != nil {
		return '\\', 1
	}
	return decoded[0], length
}
