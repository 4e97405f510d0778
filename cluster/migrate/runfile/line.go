package runfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
)

// A checksummed line is: CRC-32C of the text as 8 hex digits || space || text || newline.

const sumDigits = 8

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	ErrLongLine = errors.New("a line is too long")
)

// AppendLine appends text, which must not contain a newline, to dst as a checksummed line.
func AppendLine(dst, text []byte) []byte {
	dst = fmt.Appendf(dst, "%08x ", crc32.Checksum(text, castagnoli))
	return append(append(dst, text...), '\n')
}

// VerifyLine returns the text of a checksummed line. ok is true only if the line ends in a newline, its text is not
// empty and its checksum matches.
func VerifyLine(line []byte) (text []byte, ok bool) {
	line, ended := bytes.CutSuffix(line, []byte("\n"))
	if !ended || len(line) < sumDigits+2 || line[sumDigits] != ' ' {
		return nil, false
	}
	sum, err := strconv.ParseUint(string(line[:sumDigits]), 16, 32)
	text = line[sumDigits+1:]
	return text, err == nil && uint32(sum) == crc32.Checksum(text, castagnoli)
}

// ReadLine reads through the next newline or to the end of the file. It never returns [io.EOF]: at the end it returns
// an empty line. If it has read more than maxBytes and the line continues, it returns these bytes and [ErrLongLine]. It
// checks that only once per buffer, so a line can exceed maxBytes by up to the reader's buffer size.
func ReadLine(lines *bufio.Reader, maxBytes int) ([]byte, error) {
	var line []byte
	for {
		part, err := lines.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case err == nil || err == io.EOF:
			return line, nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		case len(line) > maxBytes:
			return line, ErrLongLine
		}
	}
}
