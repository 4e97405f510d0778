package blobtext

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"
)

// ErrForm means that the input is in none of the supported forms.
var ErrForm = errors.New("it is neither Base64 nor hexadecimal")

// Form describes how a ciphertext is represented as text. A nil *Form means standard Base64 with padding and nothing
// around it.
type Form struct {
	bom            byteOrderMark // set only for a file that starts with a BOM
	prefix, suffix string        // surrounding whitespace, quotes and hexadecimal markers
	lineEnd        string
	width          int // length of every line but the last; 0 for a single line
	encoding       textEncoding
	escape         Escape // zero if the text has none
}

// Escape is a way to write a character in a JSON string.
type Escape struct{ Plain, Sequence string }

// JSONEscapes lists how the JSON encoders of PHP, .NET and Gson write characters of Base64. JSON inside a JSON string
// is escaped twice. A sequence comes before the shorter ones that it contains.
var JSONEscapes = [...]Escape{
	{"/", `\\\/`}, {"/", `\\/`}, {"/", `\/`},
	{"+", `\\u002B`}, {"+", `\u002B`},
	{"=", `\\u003d`}, {"=", `\u003d`},
}

// textEncoding is the encoding of a ciphertext's bytes. The Base64 variants come first, and comparisons rely on that
// order.
type textEncoding int

const (
	stdBase64 textEncoding = iota // Base64 with padding
	rawStdBase64
	urlBase64
	rawURLBase64
	lowerHex
	upperHex
	binaryData // not encoded
)

var base64Encodings = map[textEncoding]*base64.Encoding{
	stdBase64: base64.StdEncoding.Strict(), rawStdBase64: base64.RawStdEncoding.Strict(),
	urlBase64: base64.URLEncoding.Strict(), rawURLBase64: base64.RawURLEncoding.Strict(),
}

var plainBase64 = base64Encodings[stdBase64]

// MaxDecodedLen returns the buffer size that [Parse] needs for a text of n bytes.
func MaxDecodedLen(n int) int { return n/4*3 + 3 }

// Parse decodes the ciphertext in text into buf, which must have [MaxDecodedLen] bytes, and returns the ciphertext and
// its form. The form is nil for plain standard Base64. Parse returns [ErrForm] if text is in no supported form; it does
// not check that the decoded bytes are a ciphertext.
func Parse(text, buf []byte) (blob []byte, form *Form, err error) {
	if len(text) > 0 && len(text)%4 == 0 && !isHex(text) {
		// The decoder skips line ends, so compare the lengths to be sure that there were none.
		if n, err := plainBase64.Decode(buf, text); err == nil && plainBase64.EncodedLen(n) == len(text) {
			return buf[:n:n], nil, nil
		}
	}
	form = new(Form)
	blob, err = form.parse(text, buf)
	if err != nil {
		return nil, nil, err
	}
	return blob, form, nil
}

// parse decodes a text that is not plain standard Base64, and records its form in f.
func (f *Form) parse(text, buf []byte) ([]byte, error) {
	digits := bytes.Trim(text, " \t\r\n")
	if n := len(digits); n > 1 && digits[0] == '"' && digits[n-1] == '"' {
		digits = bytes.Trim(digits[1:n-1], " \t\r\n")
	}
	prefix, closing := hexPrefix(digits)
	digits = digits[len(prefix) : len(digits)-len(closing)]
	if len(digits) == 0 {
		return nil, ErrForm
	}
	at := bytes.Index(text, digits)
	f.prefix = string(text[:at])
	f.suffix = string(text[at+len(digits):])
	digits, ok := f.joinLines(f.unescape(digits))
	switch {
	case !ok:
		return nil, ErrForm
	case prefix != "" || isHex(digits):
		return f.parseHex(digits, buf)
	case IsVault(digits):
		return bytes.Clone(digits), nil // too long for buf
	}
	return f.parseBase64(digits, buf)
}

// unescape removes an escape that text uses for every occurrence of its character, and records it in f.
func (f *Form) unescape(text []byte) []byte {
	for _, e := range JSONEscapes {
		sequence := []byte(e.Sequence)
		if bytes.Contains(text, sequence) && !bytes.Contains(bytes.ReplaceAll(text, sequence, nil), []byte(e.Plain)) {
			f.escape = e
			return bytes.ReplaceAll(text, sequence, []byte(e.Plain))
		}
	}
	return text
}

// hexPrefix returns the marker at the start of text that declares it hexadecimal, and the closing marker that belongs
// to it. Both are empty if there is no such marker.
func hexPrefix(text []byte) (prefix, closing string) {
	// The first prefix is the second as PostgreSQL's COPY escapes it.
	for _, p := range []string{`\\x`, `\x`, "0x", "0X", "X'", "x'"} {
		digits, ok := bytes.CutPrefix(text, []byte(p))
		switch {
		case !ok, p[0] == '0' && bytes.ContainsFunc(digits, notHex): // Base64 can begin with 0x, too
		case p[1] != '\'':
			return p, ""
		case bytes.HasSuffix(digits, []byte("'")):
			return p, "'"
		}
	}
	return "", ""
}

// notHex reports whether r is neither a hexadecimal digit nor part of a literal or escaped line end.
func notHex(r rune) bool { return !strings.ContainsRune("0123456789abcdefABCDEF\r\n\\rn", r) }

// minHexDigits is the length from which a text that is valid as both hexadecimal and Base64 is read as hexadecimal. In
// practice, Base64 of random bytes of that length never consists of hexadecimal digits only.
const minHexDigits = 64

// isHex reports whether text, with or without a 0x prefix, is unambiguously hexadecimal: it has an even number of at
// least minHexDigits digits, all in the same case.
func isHex(text []byte) bool {
	if len(text) > 2 && text[0] == '0' && text[1]|0x20 == 'x' {
		text = text[2:]
	}
	if len(text) < minHexDigits || len(text)%2 != 0 {
		return false
	}
	lower := true
	upper := true
	for _, b := range text {
		if '0' <= b && b <= '9' {
			continue
		}
		lower = lower && 'a' <= b && b <= 'f'
		upper = upper && 'A' <= b && b <= 'F'
		if !lower && !upper {
			return false
		}
	}
	return true
}

// lineEnds are the line separators that a value can contain. They are escaped in the tab-separated output of databases
// and in JSON, and escaped twice in JSON inside a JSON string.
var lineEnds = []string{"\r\n", "\n", `\r\n`, `\\n`, `\n`}

// joinLines removes the line ends from text and records the line width and the separator in f. It returns false unless
// all lines have the same width, except for a shorter last line.
func (f *Form) joinLines(text []byte) (joined []byte, ok bool) {
	for _, end := range lineEnds {
		f.width = bytes.Index(text, []byte(end))
		if f.width > 0 {
			f.lineEnd = end
			break
		}
	}
	if f.width <= 0 {
		f.width = 0
		return text, true
	}
	lines := bytes.Split(text, []byte(f.lineEnd))
	for i, line := range lines {
		isShortLastLine := i == len(lines)-1 && len(line) > 0 && len(line) < f.width
		if len(line) != f.width && !isShortLastLine {
			return nil, false
		}
	}
	return bytes.Join(lines, nil), true
}

// parseHex decodes digits into buf and records in f whether they are upper or lower case. It returns ErrForm if they
// are not hex or do not fit.
func (f *Form) parseHex(digits, buf []byte) ([]byte, error) {
	f.encoding = lowerHex
	if bytes.ContainsAny(digits, "ABCDEF") {
		f.encoding = upperHex
	}
	if len(digits)%2 != 0 || len(digits)/2 > len(buf) {
		return nil, ErrForm
	}
	n, err := hex.Decode(buf, digits)
	if err != nil {
		return nil, ErrForm
	}
	return buf[:n:n], nil
}

// parseBase64 decodes digits into buf and records their Base64 variant in f: standard or URL-safe, padded or not. It
// returns ErrForm if they are empty or invalid.
func (f *Form) parseBase64(digits, buf []byte) ([]byte, error) {
	unpadded := bytes.TrimRight(digits, "=")
	padded := len(unpadded) < len(digits) || len(digits)%4 == 0
	forURL := bytes.ContainsAny(unpadded, "-_")
	switch {
	case forURL && padded:
		f.encoding = urlBase64
	case forURL:
		f.encoding = rawURLBase64
	case padded:
		f.encoding = stdBase64
	default:
		f.encoding = rawStdBase64
	}
	encoding := base64Encodings[f.encoding]
	n, err := encoding.Decode(buf, digits)
	if err != nil || n == 0 || encoding.EncodedLen(n) != len(digits) {
		return nil, ErrForm
	}
	return buf[:n:n], nil
}

// Append appends blob to dst, encoded in the form f.
func (f *Form) Append(dst, blob []byte) []byte {
	if f == nil {
		return plainBase64.AppendEncode(dst, blob)
	}
	if f.bom != "" {
		text := *f
		text.bom = ""
		return f.bom.append(dst, text.Append(nil, blob))
	}
	if f.escape.Plain != "" {
		plain := *f
		plain.escape = Escape{}
		return append(dst, bytes.ReplaceAll(plain.Append(nil, blob), []byte(f.escape.Plain), []byte(f.escape.Sequence))...)
	}
	digits := f.encode(blob)
	dst = append(dst, f.prefix...)
	for f.width > 0 && len(digits) > f.width {
		dst = append(append(dst, digits[:f.width]...), f.lineEnd...)
		digits = digits[f.width:]
	}
	return append(append(dst, digits...), f.suffix...)
}

func (f *Form) encode(blob []byte) []byte {
	switch f.encoding {
	case binaryData:
		return blob
	case lowerHex:
		return hex.AppendEncode(nil, blob)
	case upperHex:
		return bytes.ToUpper(hex.AppendEncode(nil, blob))
	}
	return base64Encodings[f.encoding].AppendEncode(nil, blob)
}
