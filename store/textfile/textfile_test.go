package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"meridian/store/bounded"
)

// Read and ReadIndented convert text to UTF-8 with LF line endings and without byte order marks. Read also trims each
// line. Each case has the input, the result of Read, and the result of ReadIndented.
func TestRead(t *testing.T) {
	for name, c := range map[string]struct{ data, trimmed, indented string }{
		"plain":               {"a: 1\nb\n", "a: 1\nb\n", "a: 1\nb\n"},
		"empty":               {"", "", ""},
		"byte order mark":     {"\xef\xbb\xbfa\n", "a\n", "a\n"},
		"concatenated":        {"\xef\xbb\xbfa\n\xef\xbb\xbfb", "a\nb", "a\nb"},
		"CRLF and CR":         {"a\r\n\r\nb\rc", "a\n\nb\nc", "a\n\nb\nc"},
		"blanks":              {"\t a b \u00a0\n  \n", "a b\n\n", "\t a b \u00a0\n  \n"},
		"UTF-16 LE":           {"\xff\xfea\x00\r\x00\n\x00", "a\n", "a\n"},
		"UTF-16 BE":           {"\xfe\xff\x00a\x5b\xc6\xd8\x3d\xdd\x11", "a密🔑", "a密🔑"},
		"UTF-16 LE, unmarked": {"a\x00b\x00", "ab", "ab"},
		"UTF-16 BE, unmarked": {"\x00a\x00b", "ab", "ab"},
	} {
		trimmed, err := Read(strings.NewReader(c.data), name, 100)
		if err != nil || string(trimmed) != c.trimmed {
			t.Errorf("Read, %s: got %q, %v; want %q", name, trimmed, err, c.trimmed)
		}
		indented, err := ReadIndented(strings.NewReader(c.data), name, 100)
		if err != nil || string(indented) != c.indented {
			t.Errorf("ReadIndented, %s: got %q, %v; want %q", name, indented, err, c.indented)
		}
	}
}

// A stream is converted like a small file, but keeps its line ends and the byte order mark of UTF-8.
func TestNewReaderConvertsOnlyUTF16(t *testing.T) {
	for data, want := range map[string]string{
		"":                                 "",
		"a":                                "a",
		"\t \t a":                          "\t \t a", // two thin spaces in UTF-16
		"\xef\xbb\xbfa\r\n\xff":            "\xef\xbb\xbfa\r\n\xff",
		"\xff\xfe":                         "",
		"\xff\xfea\x00\r\x00\n\x00":        "a\r\n",
		"\xfe\xff\x5b\xc6\xd8\x3d\xdd\x11": "密🔑",
		"\x00 \x00 ":                       "  ",
		"\xa0\x00\x00\x30a\x00":            "\u00a0\u3000a",
	} {
		r, err := NewReader(bufio.NewReader(strings.NewReader(data)))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", data, got, err, want)
		}
	}
}

func TestOtherEncodingsAreNamed(t *testing.T) {
	for data, want := range map[string]string{
		"\xff\xfe\x00\x00a\x00\x00\x00": "f is UTF-32",
		"\x00\x00\xfe\xff\x00\x00\x00a": "f is UTF-32",
		"\xff\xfea\x00\n":               "f is UTF-16 that was truncated",
		"\"\xc3\xdc\xd4\xbf\"":          "f is not UTF-8 or UTF-16, but perhaps GBK",
	} {
		_, err := ReadIndented(strings.NewReader(data), "f", 100)
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", data, err, want)
		}
	}
}

// The limit of 8 bytes applies to the decoded text. A byte order mark and the second bytes of UTF-16 do not count.
func TestLimitCountsUTF8Bytes(t *testing.T) {
	for _, form := range []struct{ mark, char string }{{"", "a"}, {utf8BOM, "a"}, {"\xff\xfe", "a\x00"}} {
		for count, want := range map[int]error{8: nil, 9: bounded.ErrTooLong, 99: bounded.ErrTooLong} {
			_, err := Read(strings.NewReader(form.mark+strings.Repeat(form.char, count)), "f", 8)
			if !errors.Is(err, want) || err != nil && err.Error() != "f is longer than 8 bytes" {
				t.Errorf("%d characters after %q: got %v, want %v", count, form.mark, err, want)
			}
		}
	}
}

// ReadSecret decodes and trims a secret that is ASCII text, even in UTF-16. From any other secret it removes only
// trailing line breaks.
func TestReadSecretNormalizesOnlyASCIIText(t *testing.T) {
	for data, want := range map[string]string{
		"  s3 cret \r\n\n":         "s3 cret",
		"\xff\xfes\x003\x00":       "s3",
		" \x01\x02\r \n":           " \x01\x02\r ",
		"\xff\xfe\xc6\x5b\xa5\x94": "\xff\xfe\xc6\x5b\xa5\x94", // valid UTF-16, but not ASCII
	} {
		got, err := ReadSecret(strings.NewReader(data), "f", 100)
		if err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", data, got, err, want)
		}
	}
}

func FuzzNormalize(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00\r\x00\n\x00\x3d\xd8"))
	f.Add([]byte("\xef\xbb\xbf a \r\n b\r"))
	f.Fuzz(func(t *testing.T, data []byte) {
		before := bytes.Clone(data)
		text, err := Normalize(data)
		switch {
		case !bytes.Equal(data, before):
			t.Fatal("the input was changed")
		case bytes.Contains(text, []byte("\r")), bytes.Contains(text, []byte(" \n")), bytes.Contains(text, []byte("\n ")):
			t.Fatalf("%q is not normalized", text)
		case err == nil && utf8.Valid(data) && !utf8.Valid(text):
			t.Fatalf("%q is not UTF-8", text)
		}
	})
}

// The text may be secret, and a caller can wipe only the result. So no part of the text may remain in the buffer that
// was read into, or behind the end of a result that has shrunk.
func TestReadersLeaveNoCopyOfTheText(t *testing.T) {
	for name, read := range map[string]func(io.Reader, string, int) ([]byte, error){
		"Read": Read, "ReadIndented": ReadIndented, "ReadSecret": ReadSecret,
	} {
		for _, data := range []string{"a\r\n\r\n\r\nxxxx", "a\n    xxxx", "\xff\xfe\r\x00\n\x00x\x00x\x00"} {
			var buffers bufferRecorder
			text, err := read(io.TeeReader(strings.NewReader(data), &buffers), "f", 100)
			if err != nil {
				t.Fatal(err)
			}
			clear(text)
			if left := bytes.Join(append(buffers, text[:cap(text)]), nil); bytes.Contains(left, []byte("x")) {
				t.Errorf("%s of %q leaves %q in memory", name, data, bytes.Trim(left, "\x00"))
			}
		}
	}
}

// bufferRecorder is a writer that keeps the slices that it is given, without copying them.
type bufferRecorder [][]byte

func (r *bufferRecorder) Write(b []byte) (int, error) {
	*r = append(*r, b)
	return len(b), nil
}
