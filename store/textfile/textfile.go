// Package textfile reads every small text input: policies, settings, certificates, keys, tokens, checkpoints and lists.
//
// Such files reach us through Notepad, PowerShell, wikis and password managers. The package accepts UTF-8 and UTF-16
// with or without a byte order mark and any line end, and returns UTF-8 with LF. It names an encoding that it does not
// accept. The text may be secret, so the package wipes every copy that it makes and does not return.
//
// [NewReader] accepts the same encodings in large inputs, such as rows and armored files.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode"
	"unicode/utf8"

	"meridian/store/bounded"
)

// Read reads a text of at most limit bytes, measured in UTF-8, and trims the whitespace around each line. It does not
// reject invalid UTF-8. name identifies the input in errors.
func Read(r io.Reader, name string, limit int) ([]byte, error) {
	text, err := read(r, name, limit)
	return trimLines(text), err
}

// ReadIndented is [Read] for JSON and YAML. It keeps whitespace, and rejects invalid UTF-8.
func ReadIndented(r io.Reader, name string, limit int) ([]byte, error) {
	text, err := read(r, name, limit)
	if err == nil && !utf8.Valid(text) {
		clear(text)
		return nil, fmt.Errorf("%s is not UTF-8 or UTF-16, but perhaps GBK or Windows-1252: save it as UTF-8", name)
	}
	return text, err
}

// ReadFile is [Read] for a file.
func ReadFile(path string, limit int) ([]byte, error) { return fromFile(Read, path, limit) }

// ReadFileIndented is [ReadIndented] for a file.
func ReadFileIndented(path string, limit int) ([]byte, error) {
	return fromFile(ReadIndented, path, limit)
}

// fromFile opens path and returns the result of calling read with the file, its path and limit.
func fromFile(read func(io.Reader, string, int) ([]byte, error), path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return read(f, path, limit)
}

// Normalize is [Read] for bytes in memory. It returns a copy. Its error continues a sentence about the file.
func Normalize(data []byte) ([]byte, error) {
	text, err := decode(data)
	return trimLines(text), err
}

// ASCII is for an input that may be binary or text, such as a signature or a secret. If data is printable ASCII in any
// accepted encoding, ASCII returns a copy with the whitespace around the text and around each line trimmed.
func ASCII(data []byte) (text []byte, ok bool) {
	text, err := Normalize(data)
	if err != nil || bytes.ContainsFunc(text, func(r rune) bool { return r > '~' || r < ' ' && !unicode.IsSpace(r) }) {
		clear(text)
		return nil, false
	}
	return bytes.TrimSpace(text), true
}

// ReadSecret reads a secret of at most limit bytes, measured before decoding. It normalizes a secret that is [ASCII].
// From any other secret it removes only the trailing CR and LF bytes, all of them.
func ReadSecret(r io.Reader, name string, limit int) ([]byte, error) {
	data, err := bounded.Read(r, name, limit)
	if err != nil {
		return nil, err
	}
	text, ok := ASCII(data)
	if !ok {
		return bytes.TrimRight(data, "\r\n"), nil
	}
	clear(data)
	return text, nil
}

// read reads and decodes a text without trimming it. limit applies to the decoded text.
func read(r io.Reader, name string, limit int) ([]byte, error) {
	tooLong := fmt.Errorf("%s %w than %d bytes", name, bounded.ErrTooLong, limit)
	data, err := bounded.Read(r, name, 2*limit+len(utf8BOM)) // UTF-16 needs twice the bytes
	if errors.Is(err, bounded.ErrTooLong) {
		return nil, tooLong
	}
	if err != nil {
		return nil, err
	}
	defer clear(data)
	text, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s %w", name, err)
	}
	if len(text) > limit {
		clear(text)
		return nil, tooLong
	}
	return text, nil
}

const utf8BOM = "\xef\xbb\xbf"

// decode returns a copy of data with LF line ends, converted to UTF-8 if it is UTF-16. It does not check that other
// data is valid UTF-8. It removes byte order marks at the start of every line, because concatenated files have them
// there.
func decode(data []byte) ([]byte, error) {
	text, err := toUTF8(data)
	if err != nil {
		return nil, err
	}
	kept := text[:0]
	for rest := text; len(rest) > 0; {
		rest = bytes.TrimPrefix(rest, []byte(utf8BOM))
		end := bytes.IndexAny(rest, "\r\n")
		if end < 0 {
			kept = append(kept, rest...)
			break
		}
		next := end + 1
		if bytes.HasPrefix(rest[end:], []byte("\r\n")) {
			next++
		}
		kept = append(append(kept, rest[:end]...), '\n')
		rest = rest[next:]
	}
	clear(text[len(kept):])
	return kept, nil
}

// trimLines trims the whitespace around each line in place, and wipes the bytes that become unused.
func trimLines(text []byte) []byte {
	kept := text[:0]
	for line := range bytes.Lines(text) {
		ended := line[len(line)-1] == '\n'
		kept = append(kept, bytes.TrimSpace(line)...)
		if ended {
			kept = append(kept, '\n')
		}
	}
	clear(text[len(kept):])
	return kept
}

// StripCertutil returns the part of text between the lines that certutil -encode puts around any Base64, or all of text
// if it lacks them. The result shares its memory with text.
func StripCertutil(text []byte) []byte {
	inner, hasFirst := bytes.CutPrefix(bytes.TrimSpace(text), []byte("-----BEGIN CERTIFICATE-----"))
	inner, hasLast := bytes.CutSuffix(inner, []byte("-----END CERTIFICATE-----"))
	if !hasFirst || !hasLast {
		return text
	}
	return bytes.TrimSpace(inner)
}
