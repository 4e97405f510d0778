package agefile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func inUTF16(text string, order binary.AppendByteOrder) string {
	var encoded []byte
	for _, r := range text {
		encoded = order.AppendUint16(encoded, uint16(r))
	}
	return string(encoded)
}

func withLineEnd(end string) func(string) string {
	return func(text string) string { return strings.ReplaceAll(text, "\n", end) }
}

// savedForms has the changes of whitespace and encoding that editors, shells and wikis make when they save a text.
var savedForms = map[string]func(string) string{
	"unchanged":          withLineEnd("\n"),
	"CR":                 withLineEnd("\r"),
	"CR CR LF":           withLineEnd("\r\r\n"),
	"one line":           withLineEnd(" "),
	"indented":           withLineEnd(" \n\t\u00a0"),
	"byte order mark":    func(text string) string { return "\ufeff" + text },
	"many blank lines":   func(text string) string { return strings.Repeat("\n", 5000) + text + strings.Repeat("\n", 5000) },
	"UTF-16LE":           func(text string) string { return inUTF16("\ufeff"+text, binary.LittleEndian) },
	"UTF-16BE":           func(text string) string { return inUTF16("\ufeff"+text, binary.BigEndian) },
	"UTF-16LE, unmarked": func(text string) string { return inUTF16(text, binary.LittleEndian) },
	"UTF-16BE, unmarked": func(text string) string { return inUTF16(text, binary.BigEndian) },
}

func TestArmorIsReadAsPeopleSaveIt(t *testing.T) {
	for _, size := range []int{0, 1, 2, chunkBytes, chunkBytes + 1} {
		want := bytes.Repeat([]byte{'x'}, size)
		armored := string(addArmor(t, encrypt(t, want)))
		for form, save := range savedForms {
			text := save(armored)
			got, err := decrypt(iotest.OneByteReader(strings.NewReader(text)), unwrap)
			if err != nil || !bytes.Equal(got, want) || !IsFile([]byte(text)) {
				t.Errorf("%d bytes, %s: got %d bytes and %v, and IsFile is %t",
					size, form, len(got), err, IsFile([]byte(text)))
			}
			if _, err := decrypt(strings.NewReader(save(armored+"x")), unwrap); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%d bytes, %s, with more text: got %v, want ErrCorrupt", size, form, err)
			}
		}
	}
}

// Reading an armored file of four chunks fails halfway. The first chunk must already be decrypted by then, which shows
// that the file is not read whole first.
func TestArmorIsStreamed(t *testing.T) {
	armored := string(addArmor(t, encrypt(t, make([]byte, 4*chunkBytes))))
	for form, save := range savedForms {
		text := save(armored)
		src := io.MultiReader(strings.NewReader(text[:len(text)/2]), iotest.ErrReader(errDenied))
		if got, err := decrypt(src, unwrap); len(got) < chunkBytes || err != errDenied {
			t.Errorf("%s: got %d bytes and %v, want the first chunk and then the read's error", form, len(got), err)
		}
	}
}

// The error names the cause if the file is in UTF-32, or if a binary age file was converted to UTF-16 text.
func TestUnreadableFormsAreNamed(t *testing.T) {
	for want, text := range map[string]string{
		"UTF-32":        "\xff\xfe\x00\x00-\x00\x00\x00",
		"saved as text": inUTF16("\ufeff"+string(encrypt(t, nil)), binary.LittleEndian),
	} {
		if _, err := decrypt(strings.NewReader(text), unwrap); !isRejection(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a rejection with %q", err, want)
		}
	}
}
