package migrate

import (
	"bufio"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"meridian/cluster/base/disk"
	"meridian/cluster/migrate/rowfile"
	"meridian/store/durable"
)

// sink appends rows to the output, compressing them if required. The rows between two syncs form one gzip member or
// zstd frame, so the file stays valid when it is truncated to a sync point and appended to.
type sink struct {
	file       *disk.LockedFile // nil if the output cannot be synced
	buffer     *bufio.Writer
	compressor compressor // nil for uncompressed output
	inFrame    bool       // the compressor has an open frame
	size       int64      // of the output, including buffered bytes
}

// compressor is a gzip or zstd writer. Reset starts a frame and Close ends it.
type compressor interface {
	io.WriteCloser
	Reset(w io.Writer)
}

// zstdWindowBytes bounds the memory needed to compress and decompress the output.
const zstdWindowBytes = 1 << 20

// newCompressor returns the compressor for c, or nil for uncompressed output.
func newCompressor(c rowfile.Compression) (compressor, error) {
	switch c {
	case rowfile.Plain:
		return nil, nil
	case rowfile.Gzip:
		return gzip.NewWriter(nil), nil
	case rowfile.Zstd:
		return zstd.NewWriter(
			nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(zstdWindowBytes), zstd.WithEncoderCRC(true),
			zstd.WithZeroFrames(true),
		)
	}
	return nil, fmt.Errorf("compression %q: want %s, %s or %s", c, rowfile.Gzip, rowfile.Zstd, rowfile.Plain)
}

// Write adds encoded rows to the output buffer.
func (s *sink) Write(text []byte) (int, error) {
	if s.compressor == nil {
		return s.append(text)
	}
	s.beginFrame()
	return s.compressor.Write(text)
}

// beginFrame starts a compressed frame unless one is open.
func (s *sink) beginFrame() {
	if !s.inFrame {
		s.compressor.Reset(appender{s})
		s.inFrame = true
	}
}

func (s *sink) append(text []byte) (int, error) {
	n, err := s.buffer.Write(text)
	s.size += int64(n)
	return n, err
}

// appender receives the compressor's output.
type appender struct{ sink *sink }

func (a appender) Write(text []byte) (int, error) { return a.sink.append(text) }

// sync ends the current frame, flushes the buffer, and syncs the output if it is a file. A compressed output without
// rows gets one empty frame, because an empty file cannot be decompressed.
func (s *sink) sync() (int64, error) {
	if s.compressor != nil && s.size == 0 {
		s.beginFrame()
	}
	if s.inFrame {
		s.inFrame = false
		if err := s.compressor.Close(); err != nil {
			return s.size, err
		}
	}
	if err := s.buffer.Flush(); err != nil {
		return s.size, err
	}
	if s.file == nil {
		return s.size, nil
	}
	return s.size, durable.Sync(s.file.File)
}
