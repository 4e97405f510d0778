package agefile

import (
	"errors"
	"io"

	"filippo.io/age"
)

// Encrypt wraps a new file key, and returns a reader of the binary file whose plaintext is src. The errors of src and
// recipient are returned as they are.
func Encrypt(src io.Reader, recipient Recipient) (io.Reader, error) {
	file, err := age.EncryptReader(src, recipient)
	if cause := errors.Unwrap(err); cause != nil {
		return nil, cause // age adds only the recipient's index
	}
	return file, err
}
