package embedded

import (
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"

	"meridian/cluster/migrate/rowfile"
)

// compression is a format of compressed data.
type compression struct {
	magics []string // all have the same first byte
	// open starts to read one stream. It reuses an earlier result, unless that is nil.
	open func(earlier, input io.Reader) (io.Reader, error)
	idle sync.Pool // of *decompressor
}

// decompressor holds the memory for reading one stream.
type decompressor struct {
	reader io.Reader
	buffer [chunkBytes]byte
}

const maxMagicBytes = 4

var compressions = []*compression{
	{magics: []string{"\x78\x9c", "\x78\x01", "\x78\x5e", "\x78\xda"}, open: openZlib},
	{magics: []string{"\x1f\x8b\x08"}, open: openGzip},
	{magics: []string{"\x28\xb5\x2f\xfd"}, open: openZstd},
}

func openZlib(earlier, input io.Reader) (io.Reader, error) {
	if r, ok := earlier.(zlib.Resetter); ok {
		return earlier, r.Reset(input, nil)
	}
	return zlib.NewReader(input)
}

func openGzip(earlier, input io.Reader) (io.Reader, error) {
	r, ok := earlier.(*gzip.Reader)
	if !ok {
		r = new(gzip.Reader)
	}
	err := r.Reset(input)
	r.Multistream(false)
	return r, err
}

func openZstd(earlier, input io.Reader) (io.Reader, error) {
	if r, ok := earlier.(*zstd.Decoder); ok && r != nil {
		return r, r.Reset(input)
	}
	return rowfile.NewZstdReader(input)
}
