package agefile

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"meridian/store/textfile"

	"filippo.io/age/armor"
	"golang.org/x/text/transform"
)

// The armor's first and last line, as they appear once white space is removed.
var (
	armorHeader = strings.ReplaceAll(armor.Header, " ", "")
	armorFooter = strings.ReplaceAll(armor.Footer, " ", "")
)

// decodeArmor returns a reader of the binary form of an armored file. It streams, and accepts the encodings of package
// textfile with white space anywhere. The reader of age accepts only the exact layout that age writes, which editors
// and shells change. The decoded file is authenticated, so a lenient layout hides no damage.
func decodeArmor(file *bufio.Reader) (io.Reader, error) {
	decoded, err := textfile.NewReader(file)
	if errors.Is(err, textfile.ErrUTF32) {
		return nil, fmt.Errorf("%w: it is UTF-32, so save it as UTF-8", ErrNotAge)
	}
	if err != nil {
		return nil, err
	}
	text := bufio.NewReader(transform.NewReader(decoded, spaceRemover{}))
	header, err := io.ReadAll(io.LimitReader(text, int64(len(armorHeader))))
	switch {
	case err != nil:
		return nil, err
	case isBinary(header):
		return nil, corrupt(errors.New("it is a binary file that was saved as text; use --armor for such a transfer"))
	case string(header) != armorHeader:
		return nil, ErrNotAge
	}
	binary := base64.NewDecoder(base64.StdEncoding.Strict(), armorBody{text})
	return readerFunc(func(p []byte) (int, error) {
		n, err := binary.Read(p)
		if err == io.ErrUnexpectedEOF { // age would take this error for the end of the last chunk
			err = errors.New("the Base64 of the armor is incomplete")
		}
		return n, err
	}), nil
}

// spaceRemover removes white space and byte order marks from UTF-8. It is several times as fast as runes.Remove.
type spaceRemover struct{ transform.NopResetter }

func (spaceRemover) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	for read < len(src) {
		end := read
		for end < len(src) && src[end] > ' ' && src[end] < utf8.RuneSelf {
			end++
		}
		if end == read {
			if !atEOF && !utf8.FullRune(src[read:]) {
				return written, read, transform.ErrShortSrc
			}
			r, size := utf8.DecodeRune(src[read:])
			end += size
			if unicode.IsSpace(r) || r == '\ufeff' {
				read = end
				continue
			}
		}
		n := copy(dst[written:], src[read:end])
		written += n
		read += n
		if read < end {
			return written, read, transform.ErrShortDst
		}
	}
	return written, read, nil
}

// armorBody reads the Base64 that follows the armor's first line, from a text without white space. It returns io.EOF
// only if the text ends with the armor's last line.
type armorBody struct{ text *bufio.Reader }

func (b armorBody) Read(p []byte) (int, error) {
	switch next, err := b.text.Peek(1); {
	case err != nil && err != io.EOF:
		return 0, err
	case err == io.EOF, next[0] == '-':
		return 0, b.readFooter()
	}
	buffered, _ := b.text.Peek(min(len(p), b.text.Buffered())) // cannot fail for buffered bytes
	digits, _, _ := bytes.Cut(buffered, []byte("-"))
	return b.text.Read(p[:len(digits)])
}

// readFooter returns io.EOF if the rest of the text is the armor's last line, and otherwise an error.
func (b armorBody) readFooter() error {
	rest, err := io.ReadAll(io.LimitReader(b.text, int64(len(armorFooter))+1))
	switch {
	case err != nil:
		return err
	case !strings.HasPrefix(string(rest), armorFooter):
		return errors.New("the Base64 of the armor is not followed by the line " + armor.Footer)
	case len(rest) > len(armorFooter):
		return errors.New("more text follows the armor's last line")
	}
	return io.EOF
}
