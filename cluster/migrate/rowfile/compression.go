package rowfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"meridian/cluster/base/reader"
)

// Compression is the compression format of a file.
type Compression string

const (
	Plain Compression = "none"
	Gzip  Compression = "gzip" // RFC 1952
	Zstd  Compression = "zstd" // RFC 8878
)

// MaxWindow limits the memory that a zstd frame may require for decoding, in bytes. zstd levels 1 to 19 need 8 MiB.
const MaxWindow = 32 << 20

// ErrInputCorrupt means that compressed input is corrupt or truncated. The rows before that point are still moved.
var ErrInputCorrupt = errors.New("the compressed input is corrupt")

// CompressionOf returns the compression that a file name's extension indicates, and the name without that extension.
func CompressionOf(path string) (c Compression, inner string) {
	switch end := filepath.Ext(path); strings.ToLower(end) {
	case ".gz":
		return Gzip, path[:len(path)-len(end)]
	case ".zst":
		return Zstd, path[:len(path)-len(end)]
	}
	return Plain, path
}

// magic holds the first bytes of each compression format. No row or header starts with them.
var magic = map[Compression][]byte{Gzip: {0x1f, 0x8b}, Zstd: {0x28, 0xb5, 0x2f, 0xfd}}

// Decompress returns a reader of r's decompressed content as UTF-8. The compression follows from the extension of name,
// or else from the first bytes, which are examined on the first Read. Concatenated gzip members or zstd frames are all
// read. Reading returns [ErrInputCorrupt] with the offset, [ErrNoText], or an error of r.
func Decompress(r io.Reader, name string) io.Reader {
	named, _ := CompressionOf(name)
	return newDecompressor(r, named, decodeToUTF8)
}

func newDecompressor(r io.Reader, c Compression, convert func(*bufio.Reader) (io.Reader, error)) *decompressor {
	u := &decompressor{compression: c, convert: convert}
	u.raw.Input = r
	u.buffer = bufio.NewReaderSize(&u.raw, 64<<10)
	return u
}

// IsCompressed reports whether content starts like gzip or zstd.
func IsCompressed(content []byte) bool { return detectCompression(content) != Plain }

func detectCompression(content []byte) Compression {
	isSkippableFrame := len(content) >= 4 && content[0]>>4 == 5 && string(content[1:4]) == "\x2a\x4d\x18" // as from pzstd
	switch {
	case bytes.HasPrefix(content, magic[Gzip]):
		return Gzip
	case bytes.HasPrefix(content, magic[Zstd]), isSkippableFrame:
		return Zstd
	}
	return Plain
}

// DecompressBounded lets the content grow to MaxExpansion times the input so far, plus ExpansionAllowance bytes.
const (
	MaxExpansion       = 200
	ExpansionAllowance = 16 << 20
)

// ErrExpansion means that the content exceeds the limit of DecompressBounded.
var ErrExpansion = fmt.Errorf("it expands more than %d times", MaxExpansion)

// DecompressBounded is Decompress for a file that the user has not named, and that must not take unlimited time. It
// converts no text, because the content may be binary data that starts like UTF-16.
func DecompressBounded(r io.Reader) io.Reader {
	input := &reader.Counting{Input: r}
	content := newDecompressor(input, Plain, func(r *bufio.Reader) (io.Reader, error) { return r, rejectBinary(r) })
	return &boundedExpansion{input: input, content: reader.Counting{Input: content}}
}

type boundedExpansion struct {
	input   *reader.Counting
	content reader.Counting
}

func (b *boundedExpansion) Read(p []byte) (int, error) {
	n, err := b.content.Read(p)
	if b.content.Bytes.Load() > ExpansionAllowance+MaxExpansion*b.input.Bytes.Load() {
		return n, ErrExpansion
	}
	return n, err
}

// decompressor is the reader that Decompress returns.
type decompressor struct {
	compression Compression
	convert     func(*bufio.Reader) (io.Reader, error) // applied to the decompressed content
	raw         reader.Counting
	buffer      *bufio.Reader
	decoded     io.Reader // nil until the first Read
	err         error     // sticky
}

// Read returns decompressed data, and opens the decoder on the first call. After an error or EOF, every later call
// returns the same error.
func (u *decompressor) Read(p []byte) (n int, err error) {
	if u.err != nil {
		return 0, u.err
	}
	if u.decoded == nil {
		err = u.open()
	}
	if err == nil {
		n, err = u.decoded.Read(p)
	}
	if err != nil && err != io.EOF {
		err = u.explain(err)
	}
	u.err = err
	return n, err
}

// open detects the compression and sets up the decoder. An empty file is valid only if it is uncompressed.
func (u *decompressor) open() (err error) {
	prefix, err := u.buffer.Peek(4)
	if err != nil && err != io.EOF {
		return err
	}
	if u.compression == Plain {
		u.compression = detectCompression(prefix)
	}
	var decoded io.Reader = u.buffer
	err = nil
	switch {
	case u.compression == Plain:
	case len(prefix) == 0:
		return io.ErrUnexpectedEOF
	case u.compression == Gzip:
		decoded, err = gzip.NewReader(u.buffer)
	default:
		decoded, err = NewZstdReader(u.buffer)
	}
	if err == nil {
		u.decoded, err = u.convert(bufio.NewReader(decoded))
	}
	return err
}

// NewZstdReader returns a decoder within [MaxWindow]. It starts no goroutine, so it need not be closed.
func NewZstdReader(r io.Reader) (*zstd.Decoder, error) {
	return zstd.NewReader(
		r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(MaxWindow), zstd.WithDecoderMaxMemory(MaxWindow),
	)
}

// explain turns a decoder's error into [ErrInputCorrupt] with the offset. Errors of the underlying reader pass through.
func (u *decompressor) explain(err error) error {
	switch {
	case u.raw.Err != nil:
		return u.raw.Err
	case errors.Is(err, ErrNoText):
		return err
	}
	at := u.raw.Bytes.Load() - int64(u.buffer.Buffered())
	switch {
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return fmt.Errorf(
			"%w: a zstd frame near byte %d needs a window of more than %d MiB; decompress the file first (zstd -d "+
				"--long=31), or compress it with a smaller window",
			ErrInputCorrupt, at, MaxWindow>>20,
		)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf(
			"%w: the %s data is truncated at byte %d, or is followed by other data", ErrInputCorrupt, u.compression,
			at,
		)
	}
	return fmt.Errorf("%w: near byte %d of the %s data: %w", ErrInputCorrupt, at, u.compression, err)
}
