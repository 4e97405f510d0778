// Package embedded finds Meridian ciphertexts inside other formats, such as SOPS files, Tink envelopes and messages of
// the AWS Encryption SDK. The search parses none of these formats.
//
// A [Scanner] passes its input through layers. Each layer has one decoder for each encoding, and a decoder writes its
// result to a further layer:
//
//   - compressed.go decompresses zlib, gzip and zstd, and passes the input on to the others;
//   - headers.go reports the ciphertexts, also if they are written with escapes.go or latin1.go;
//   - digits.go decodes all text as Base64 and as hexadecimal. It cannot know where an encoded value begins, so it
//     decodes at every alignment. A wrong alignment gives binary noise, which has no text to decode further;
//   - numbers.go decodes lists of numbers.
//
// Each byte passes through a bounded number of decoders, and expansion is limited, so the search takes linear time and
// bounded memory.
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
	// maxCompressions is the number of nested compressions that a Scanner removes besides.
	maxCompressions = 2
	// chunkBytes bounds the buffers of each layer.
	chunkBytes = 16 << 10
	// largeBytes is the size from which Search skips the payload of an age file.
	largeBytes = 1 << 20
)

// Scanner reports each ciphertext in its input.
type Scanner struct {
	top      layer
	value    valueState
	start    bytes.Buffer // the first largeBytes of a value in Search
	part     bytes.Buffer // each further part
	isBinary bool
}

// NewScanner returns a Scanner that calls found with the header of each ciphertext.
func NewScanner(found func(crypto.Header)) *Scanner {
	s := &Scanner{value: valueState{found: found}}
	s.top.value = &s.value
	return s
}

// Scan searches the next part of a value. Call [Scanner.End] after the last part.
func (s *Scanner) Scan(data []byte) {
	for chunk := range slices.Chunk(data, chunkBytes) {
		s.value.read += int64(len(chunk))
		s.top.write(chunk)
	}
}

// Write is Scan as an [io.Writer].
func (s *Scanner) Write(data []byte) (int, error) {
	s.Scan(data)
	return len(data), nil
}

// End reports the remaining ciphertexts of the value, and releases its decompressors.
func (s *Scanner) End() { s.top.end() }

// Err says why compressed data within the value that has ended could not be searched to its end. It wraps
// [rowfile.ErrExpansion] or [rowfile.ErrInputCorrupt].
func (s *Scanner) Err() error { return s.value.err }

// ScanValue searches one whole value.
func (s *Scanner) ScanValue(value []byte) {
	s.Reset()
	s.Scan(value)
	s.End()
}

// Reset ends the value and forgets it.
func (s *Scanner) Reset() {
	s.End()
	s.value = valueState{found: s.value.found}
	s.start.Reset()
	s.isBinary = false
}

// Search searches one value, and returns any error of its reader. It reads only the start of a large binary age file,
// whose header has all its keys. Armored files are read whole, because a text can hold several.
func (s *Scanner) Search(ctx context.Context, value io.Reader) error {
	s.Reset()
	defer s.End()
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
