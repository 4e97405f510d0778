package rows

import (
	"encoding/binary"
	"errors"

	"meridian/crypto"
)

// Limits of one call.
const (
	// MaxRows is the maximum number of rows in a request.
	MaxRows = 500
	// MaxBytes is the maximum size of a request body.
	MaxBytes = 1 << 20
)

// ContentType is the media type of batch requests and responses.
const ContentType = "application/vnd.meridian.rows"

// ErrMalformed means that a body does not have the format described in the package documentation.
var ErrMalformed = errors.New("batch: the body is truncated or malformed")

// Values of the first byte of an outcome.
const (
	outcomeOK       = 0
	outcomeRejected = 1
)

// Reader decodes a batch body. Errors are sticky: after the first one, every read returns a zero value and Err returns
// ErrMalformed.
type Reader struct {
	rest []byte
	err  error
}

// NewReader returns a Reader for b. The slices that the Reader returns share b's memory.
func NewReader(b []byte) *Reader { return &Reader{rest: b} }

// More reports whether unread bytes remain and no error has occurred.
func (r *Reader) More() bool { return r.err == nil && len(r.rest) > 0 }

// Err returns ErrMalformed if a read has failed, and nil otherwise. Unread bytes are not an error; see More.
func (r *Reader) Err() error { return r.err }

// next consumes and returns the next n bytes.
func (r *Reader) next(n int) []byte {
	if r.err != nil || uint(n) > uint(len(r.rest)) { // n can be negative where int has 32 bits
		r.err = ErrMalformed
		r.rest = nil
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// Bytes reads a byte string with a 16-bit length prefix.
func (r *Reader) Bytes() []byte {
	if n := r.next(2); n != nil {
		return r.next(int(binary.BigEndian.Uint16(n)))
	}
	return nil
}

// Message reads an HPKE message, which has a 32-bit length prefix.
func (r *Reader) Message() []byte {
	if n := r.next(4); n != nil {
		return r.next(int(binary.BigEndian.Uint32(n)))
	}
	return nil
}

// KeyID reads a key id.
func (r *Reader) KeyID() (id crypto.KeyID) {
	copy(id[:], r.next(len(id)))
	return id
}

// TagKey reads the key that computes data key tags. It is the first field of a decrypted message.
func (r *Reader) TagKey() crypto.Secret { return r.next(crypto.TagKeyBytes) }

// RowError is the API error code and message with which one row was rejected.
type RowError struct{ Code, Message string }

// Outcome reads the start of a row's outcome. It returns the data key's tag if the row succeeded, and rowErr if the row
// was rejected. The caller must check Err, because a truncated rejection also yields a rowErr.
func (r *Reader) Outcome() (tag []byte, rowErr *RowError) {
	kind := r.next(1)
	switch {
	case kind == nil:
		return nil, nil
	case kind[0] == outcomeOK:
		return r.next(crypto.DataKeyTagBytes), nil
	case kind[0] == outcomeRejected:
		return nil, &RowError{Code: string(r.Bytes()), Message: string(r.Bytes())}
	}
	r.err = ErrMalformed
	r.rest = nil
	return nil, nil
}

// AppendBytes appends b with a 16-bit length prefix. b must not be longer than 65,535 bytes.
func AppendBytes[T ~[]byte | ~string](dst []byte, b T) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(b))), b...)
}

// AppendMessage appends an HPKE message with a 32-bit length prefix.
func AppendMessage(dst, message []byte) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(message))), message...)
}

// AppendSuccess starts the outcome of a successful row. The caller appends the tag next.
func AppendSuccess(dst []byte) []byte { return append(dst, outcomeOK) }

// AppendRowError appends the outcome of a rejected row.
func AppendRowError(dst []byte, code, message string) []byte {
	dst = append(dst, outcomeRejected)
	dst = AppendBytes(dst, code)
	return AppendBytes(dst, message)
}
