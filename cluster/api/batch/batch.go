package batch

import (
	"encoding/binary"
	"errors"

	"meridian/crypto"
)

// Limits of one call.
const (
	// MaxRows is how many rows a call has at the most.
	MaxRows = 500
	// MaxBytes is how long the body of a request is at the most.
	MaxBytes = 1 << 20
)

// ContentType is that of these bodies.
const ContentType = "application/vnd.meridian.rows"

// ErrMalformed says that a body is not of the form above.
var ErrMalformed = errors.New("batch: the body is cut short or malformed")

// Outcomes.
const (
	done    = 0
	refused = 1
)

// Reader takes a body apart. After an error every read is empty.
type Reader struct {
	rest []byte
	err  error
}

// NewReader reads b. What it returns points into b.
func NewReader(b []byte) *Reader { return &Reader{rest: b} }

// More reports whether something is left to read.
func (r *Reader) More() bool { return r.err == nil && len(r.rest) > 0 }

// Err is nil, or ErrMalformed.
func (r *Reader) Err() error { return r.err }

// take returns the next n bytes.
func (r *Reader) take(n int) []byte {
	if r.err != nil || uint(n) > uint(len(r.rest)) { // where int has 32 bits, n may be below zero
		r.err = ErrMalformed
		r.rest = nil
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// Bytes reads bytes behind a u16.
func (r *Reader) Bytes() []byte {
	if n := r.take(2); n != nil {
		return r.take(int(binary.BigEndian.Uint16(n)))
	}
	return nil
}

// Message reads bytes behind a u32.
func (r *Reader) Message() []byte {
	if n := r.take(4); n != nil {
		return r.take(int(binary.BigEndian.Uint32(n)))
	}
	return nil
}

// KeyID reads a key id.
func (r *Reader) KeyID() (id crypto.KeyID) {
	copy(id[:], r.take(len(id)))
	return id
}

// TagKey reads the key of tags, at the beginning of what a message holds.
func (r *Reader) TagKey() crypto.Secret { return r.take(crypto.TagKeyBytes) }

// Refusal is why a row was refused.
type Refusal struct{ Code, Message string }

// Outcome reads the beginning of an outcome: its tag, or why the row was refused.
func (r *Reader) Outcome() (tag []byte, why *Refusal) {
	kind := r.take(1)
	switch {
	case kind == nil:
		return nil, nil
	case kind[0] == done:
		return r.take(crypto.DataKeyTagBytes), nil
	case kind[0] == refused:
		return nil, &Refusal{Code: string(r.Bytes()), Message: string(r.Bytes())}
	}
	r.err = ErrMalformed
	r.rest = nil
	return nil, nil
}

// AppendBytes appends bytes, at most 65,535, behind a u16.
func AppendBytes[T ~[]byte | ~string](dst []byte, b T) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(b))), b...)
}

// AppendMessage appends bytes behind a u32.
func AppendMessage(dst, message []byte) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(message))), message...)
}

// AppendDone begins the outcome of a row that was not refused. Its tag follows.
func AppendDone(dst []byte) []byte { return append(dst, done) }

// AppendRefusal appends the outcome of a row that was refused.
func AppendRefusal(dst []byte, code, message string) []byte {
	return AppendBytes(AppendBytes(append(dst, refused), code), message)
}
