// Package embedded finds Meridian ciphertexts inside other formats, such as SOPS files, Tink envelopes and messages of
// the AWS Encryption SDK. The search parses none of these formats.
//
// A [Scanner] searches a stream for ciphertext headers. It also decodes all text in the stream as Base64 and as
// hexadecimal, and searches the results in the same way. It cannot know where an encoded value begins, so it decodes at
// every alignment. A wrong alignment gives binary noise, which has no text to decode further.
//
// Each byte passes through a bounded number of decoders, so the search takes linear time and constant memory. It does
// not look into compressed or encrypted data.
package embedded

import (
	"bytes"
	"context"
	"io"
	"slices"

	"meridian/crypto"
)

const (
	// MinHeaderBytes is the length of the shortest header. A shorter value has no ciphertext in any encoding.
	MinHeaderBytes = crypto.MaxHeaderBytes - crypto.MaxRegionBytes + 1
	// maxEncodings is the number of nested encodings that a Scanner removes. An armored age file has two, and the row
	// or column that stores it may add a third.
	maxEncodings = 3
	// chunkBytes bounds the buffers of each layer.
	chunkBytes = 16 << 10
	// largeBytes is the size from which Search skips the payload of an age file.
	largeBytes = 1 << 20
)

// Scanner reports each ciphertext in its input.
type Scanner struct {
	top      layer
	start    bytes.Buffer // the first largeBytes of a value in Search
	part     bytes.Buffer // each further part
	isBinary bool
}

// NewScanner returns a Scanner that calls found with the header of each ciphertext.
func NewScanner(found func(crypto.Header)) *Scanner {
	return &Scanner{top: layer{found: found}}
}

// Scan searches the next part of the input.
func (s *Scanner) Scan(data []byte) {
	for chunk := range slices.Chunk(data, chunkBytes) {
		s.top.write(chunk)
	}
}

// Write is Scan as an [io.Writer].
func (s *Scanner) Write(data []byte) (int, error) {
	s.Scan(data)
	return len(data), nil
}

// Reset makes the next Scan start a new value.
func (s *Scanner) Reset() {
	s.top.reset()
	s.start.Reset()
	s.isBinary = false
}

// Search searches one value, and returns any error of its reader. It reads only the start of a large binary age file,
// whose header has all its keys. Armored files are read whole, because a text can hold several.
func (s *Scanner) Search(ctx context.Context, value io.Reader) error {
	s.Reset()
	err := s.searchPart(&s.start, value)
	if err != nil || s.start.Len() < largeBytes || isAgeFile(s.Start()) && s.isBinary {
		return err
	}
	for ctx.Err() == nil {
		if err := s.searchPart(&s.part, value); err != nil || s.part.Len() < largeBytes {
			return err
		}
	}
	return ctx.Err()
}

// searchPart reads the next largeBytes of a value into a buffer, and searches them.
func (s *Scanner) searchPart(buffer *bytes.Buffer, value io.Reader) error {
	buffer.Reset()
	_, err := buffer.ReadFrom(io.LimitReader(value, largeBytes))
	s.Scan(buffer.Bytes())
	s.isBinary = s.isBinary || s.hasBinary(buffer.Bytes())
	return err
}

// layer searches the input, or one way to decode it.
type layer struct {
	found     func(crypto.Header)
	encodings int    // how many have been removed from this stream
	tail      []byte // the last bytes, in which a header may have begun
	text      textFilter
	decoders  []*decoder // nil until the stream has had text
}

func (l *layer) write(data []byte) {
	l.searchHeaders(data)
	if l.encodings == maxEncodings {
		return
	}
	text := l.text.filter(data)
	if len(text) == 0 {
		return
	}
	if l.decoders == nil {
		next := layer{found: l.found, encodings: l.encodings + 1}
		l.decoders = []*decoder{newDecoder(base64Digits, next), newDecoder(hexDigits, next)}
	}
	for _, d := range l.decoders {
		d.write(text)
	}
}

// searchHeaders reports the headers that end in data.
func (l *layer) searchHeaders(data []byte) {
	window := append(l.tail, data...)
	crypto.SearchHeaders(window, func(h crypto.Header, end int) {
		if end > len(l.tail) {
			l.found(h)
		}
	})
	l.tail = append(window[:0], window[max(0, len(window)-crypto.MaxHeaderBytes):]...)
}

func (l *layer) reset() {
	if len(l.tail) == 0 { // nothing was written
		return
	}
	l.tail = l.tail[:0]
	l.text.reset()
	for _, d := range l.decoders {
		d.reset()
	}
}
