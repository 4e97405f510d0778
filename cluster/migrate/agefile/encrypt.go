package agefile

import (
	"errors"
	"io"

	"filippo.io/age"
)

// Encrypt wraps a new file key, writes the header of a binary file to dst, and returns the writer for the plaintext.
// The file is complete only once that writer is closed. The error of recipient is returned as it is.
func Encrypt(dst io.Writer, recipient Recipient) (io.WriteCloser, error) {
	if err := checkPayloadCipher(); err != nil {
		return nil, err
	}
	file, err := age.Encrypt(dst, recipient)
	if cause := errors.Unwrap(err); cause != nil {
		return nil, cause // age adds only the name of the step that failed
	}
	return file, err
}
