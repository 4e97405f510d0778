// Package bounded reads a whole file or stream up to a size limit, because a path may by mistake name a backup or
// /dev/zero. The data may be secret, so the package wipes every buffer that it does not return.
package bounded

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// MaxConfigBytes is the limit for configuration files, certificates and their keys. A system's whole CA bundle is about
// a tenth of that.
const MaxConfigBytes = 4 << 20

// ErrTooLong means that the input exceeds the limit. Its text is a fragment of the error that wraps it.
var ErrTooLong = errors.New("is longer")

// ReadFile reads a file of at most limit bytes.
func ReadFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return Read(f, path, limit)
}

// Read reads a stream of at most limit bytes. name identifies the stream in the error for a longer stream. A regular
// file takes a single buffer of its size.
func Read(r io.Reader, name string, limit int) ([]byte, error) {
	data := make([]byte, 0, min(sizeHint(r), int64(limit))+1) // one more byte, to detect the end
	for {
		if len(data) == cap(data) {
			full := data
			data = append(make([]byte, 0, min(2*len(full)+512, limit+1)), full...)
			clear(full)
		}
		n, err := r.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if len(data) > limit {
			err = fmt.Errorf("%s %w than %d bytes", name, ErrTooLong, limit)
		}
		switch {
		case err == io.EOF:
			return data, nil
		case err != nil:
			clear(data)
			return nil, err
		}
	}
}

// sizeHint returns the size of r if it is a regular file, and otherwise a size that suits short input.
func sizeHint(r io.Reader) int64 {
	if f, ok := r.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return info.Size()
		}
	}
	return 512
}
