package blobtext

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"
)

// ErrForm says that a text is in none of the forms.
var ErrForm = errors.New("it is neither Base64 nor hexadecimal")

// Form is how a text holds a ciphertext. A nil one is standard Base64 with padding, and nothing else in the text.
type Form struct {
	mark          mark   // of a whole file
	before, after string // blanks, quotes and what says that digits are hexadecimal
	lineEnd       string
	width         int // of the lines, but for the last; 0: there is one
	code          code
}

// code is how bytes are written.
type code int

const (
	standard code = iota // Base64 with padding
	standardBare
	url
	urlBare
	lowerHex
	upperHex
	raw // the bytes themselves
)

var base64Of = map[code]*base64.Encoding{
	standard: base64.StdEncoding.Strict(), standardBare: base64.RawStdEncoding.Strict(),
	url: base64.URLEncoding.Strict(), urlBare: base64.RawURLEncoding.Strict(),
}

var plainBase64 = base64Of[standard]

// Room is how many bytes [Parse] may need for what a text of n bytes holds.
func Room(n int) int { return n/4*3 + 3 }

// Parse reads the ciphertext that a text holds into room, which has [Room] bytes. The error is [ErrForm].
func Parse(text, room []byte) (blob []byte, form *Form, err error) {
	if len(text) > 0 && len(text)%4 == 0 && !isHex(text) {
		if n, err := plainBase64.Decode(room, text); err == nil && plainBase64.EncodedLen(n) == len(text) { // else it has line ends
			return room[:n:n], nil, nil
		}
	}
	form = new(Form)
	blob, err = form.parse(text, room)
	if err != nil {
		return nil, nil, err
	}
	return blob, form, nil
}

// parse reads any form but the usual one.
func (f *Form) parse(text, room []byte) ([]byte, error) {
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
	f.before = string(text[:at])
	f.after = string(text[at+len(digits):])
	digits, ok := f.join(digits)
	switch {
	case !ok:
		return nil, ErrForm
	case prefix != "" || isHex(digits):
		return f.parseHex(digits, room)
	}
	return f.parseBase64(digits, room)
}

// hexPrefix is what says at the beginning of a text that it is hexadecimal, and what belongs to that at its end.
func hexPrefix(text []byte) (prefix, closing string) {
	for _, p := range []string{`\\x`, `\x`, "0x", "0X", "X'", "x'"} { // the first is how COPY writes the second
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

// notHex says that a character is neither a digit nor, as text or not, a part of a line's end.
func notHex(r rune) bool { return !strings.ContainsRune("0123456789abcdefABCDEF\r\n\\rn", r) }

// minHex is how many digits are taken for hexadecimal though they could be Base64. No Base64 of random bytes is as long and has
// none but these.
const minHex = 64

// isHex says that a text is hexadecimal for certain, bare or behind 0x.
func isHex(text []byte) bool {
	if len(text) > 2 && text[0] == '0' && text[1]|0x20 == 'x' {
		text = text[2:]
	}
	if len(text) < minHex || len(text)%2 != 0 {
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

// lineEnds are those that stand in values; the last two as text, as databases write tab-separated values.
var lineEnds = []string{"\r\n", "\n", `\r\n`, `\n`}

// join makes one line of several of one length, of which only the last may be shorter.
func (f *Form) join(text []byte) (joined []byte, ok bool) {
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
		if last := i == len(lines)-1; len(line) != f.width && (!last || len(line) > f.width || len(line) == 0) {
			return nil, false
		}
	}
	return bytes.Join(lines, nil), true
}

func (f *Form) parseHex(digits, room []byte) ([]byte, error) {
	f.code = lowerHex
	if bytes.ContainsAny(digits, "ABCDEF") {
		f.code = upperHex
	}
	if len(digits)%2 != 0 || len(digits)/2 > len(room) {
		return nil, ErrForm
	}
	n, err := hex.Decode(room, digits)
	if err != nil {
		return nil, ErrForm
	}
	return room[:n:n], nil
}

func (f *Form) parseBase64(digits, room []byte) ([]byte, error) {
	bare := bytes.TrimRight(digits, "=")
	switch padded, forURL := len(bare) < len(digits) || len(digits)%4 == 0, bytes.ContainsAny(bare, "-_"); {
	case forURL && padded:
		f.code = url
	case forURL:
		f.code = urlBare
	case padded:
		f.code = standard
	default:
		f.code = standardBare
	}
	encoding := base64Of[f.code]
	n, err := encoding.Decode(room, digits)
	if err != nil || n == 0 || encoding.EncodedLen(n) != len(digits) {
		return nil, ErrForm
	}
	return room[:n:n], nil
}

// Append appends another ciphertext as the text held its own.
func (f *Form) Append(dst, blob []byte) []byte {
	if f == nil {
		return plainBase64.AppendEncode(dst, blob)
	}
	if f.mark != "" {
		text := *f
		text.mark = ""
		return f.mark.append(dst, text.Append(nil, blob))
	}
	digits := f.encode(blob)
	dst = append(dst, f.before...)
	for f.width > 0 && len(digits) > f.width {
		dst = append(append(dst, digits[:f.width]...), f.lineEnd...)
		digits = digits[f.width:]
	}
	return append(append(dst, digits...), f.after...)
}

func (f *Form) encode(blob []byte) []byte {
	switch f.code {
	case raw:
		return blob
	case lowerHex:
		return hex.AppendEncode(nil, blob)
	case upperHex:
		return bytes.ToUpper(hex.AppendEncode(nil, blob))
	}
	return base64Of[f.code].AppendEncode(nil, blob)
}
