package agefile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
)

var (
	// ErrNotAge means that the input does not start like an age file.
	ErrNotAge = errors.New("the input is not an age file")
	// ErrCorrupt means that a file is malformed, or fails authentication.
	ErrCorrupt = errors.New("the file is corrupt or truncated")
)

// magic starts a binary file of any version of the format.
const magic = "age-encryption.org/"

// corrupt returns ErrCorrupt with a reason. It shortens the reason, in which age may quote a very long line.
func corrupt(reason error) error { return fmt.Errorf("%w: %.200s", ErrCorrupt, reason) }

// Decrypt reads the header of a binary or armored file, and returns a reader of the plaintext. That reader returns only
// authenticated data, but the file is complete only once it returns io.EOF.
//
// The errors of src and identity are returned as they are. Except in FIPS-only mode, every other error wraps
// ErrNotAge or ErrCorrupt.
func Decrypt(src io.Reader, identity Identity) (io.Reader, error) {
	if err := checkPayloadCipher(); err != nil {
		return nil, err
	}
	d := &decryption{src: src, identity: identity}
	binary, err := removeArmor(bufio.NewReaderSize(readerFunc(d.readSource), 64<<10))
	if err != nil {
		return nil, err
	}
	d.plaintext, err = age.Decrypt(binary, d)
	if err != nil {
		return nil, d.explain(err)
	}
	return d, nil
}

// removeArmor returns a reader of the file's binary form. Its errors never quote the input, which may be a plaintext.
func removeArmor(file *bufio.Reader) (io.Reader, error) {
	start, err := file.Peek(len(magic))
	switch {
	case err != nil && err != io.EOF:
		return nil, err
	case len(start) == 0:
		return nil, fmt.Errorf("%w: it is empty", ErrNotAge)
	case isBinary(start):
		return file, nil
	}
	return decodeArmor(file)
}

// IsFile reports whether data starts like an age file.
func IsFile(data []byte) bool {
	_, err := removeArmor(bufio.NewReader(bytes.NewReader(data)))
	return err == nil
}

func isBinary(data []byte) bool { return bytes.HasPrefix(data, []byte(magic)) }

// decryption stands between age and the source and identity. It records their errors, because age's own errors have no
// type by which to distinguish a corrupt file from a failed disk or a denied call.
type decryption struct {
	src       io.Reader
	identity  Identity
	plaintext io.Reader
	failure   error // of src or identity
}

func (d *decryption) readSource(p []byte) (int, error) {
	n, err := d.src.Read(p)
	if err != nil && err != io.EOF {
		d.failure = err
	}
	return n, err
}

func (d *decryption) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	fileKey, err := d.identity.Unwrap(stanzas)
	if err != nil {
		d.failure = err
	}
	return fileKey, err
}

func (d *decryption) Read(p []byte) (int, error) {
	n, err := d.plaintext.Read(p)
	if err != nil && err != io.EOF {
		err = d.explain(err)
	}
	return n, err
}

// explain returns the cause of an error of age.
func (d *decryption) explain(err error) error {
	if d.failure != nil {
		return d.failure
	}
	return corrupt(err)
}

type readerFunc func([]byte) (int, error)

func (read readerFunc) Read(p []byte) (int, error) { return read(p) }
