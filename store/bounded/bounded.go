// Package bounded reads files and streams whole, up to a bound: a path may name
// a backup by mistake, or /dev/zero. What it reads may be secret, and it leaves
// no copy behind.
package bounded

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// Settings is the bound of configuration, certificates and their keys. All the
// authorities that a system trusts take a tenth of it.
const Settings = 4 << 20

// ErrTooLong marks what goes on beyond its bound.
var ErrTooLong = errors.New("is longer")

// ReadFile reads a file of at most most bytes.
func ReadFile(path string, most int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return Read(f, path, most)
}

// Read reads a stream of at most most bytes; name is for the error.
func Read(r io.Reader, name string, most int) ([]byte, error) {
	var data []byte
	for {
		if len(data) == cap(data) {
			full := data
			data = append(make([]byte, 0, min(2*len(full)+512, most+1)), full...)
			clear(full)
		}
		n, err := r.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if len(data) > most {
			err = fmt.Errorf("%s %w than %d bytes", name, ErrTooLong, most)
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
