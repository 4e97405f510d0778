package rows

import (
	"bytes"
	"testing"

	"meridian/crypto"
	"meridian/crypto/fuzztest"
)

func TestReaderReturnsWhatWasAppended(t *testing.T) {
	id := crypto.KeyID{1, 2, 3}
	tag := bytes.Repeat([]byte{7}, crypto.DataKeyTagBytes)
	var b []byte
	b = AppendMessage(b, []byte("message"))
	b = append(b, id[:]...)
	b = AppendBytes(b, "context")
	b = append(AppendSuccess(b), tag...)
	b = AppendRowError(b, "Code", "why")

	r := NewReader(b)
	if got := r.Message(); string(got) != "message" {
		t.Errorf(`message %q; want "message"`, got)
	}
	if got := r.KeyID(); got != id {
		t.Errorf("key id %x; want %x", got, id)
	}
	if got := r.Bytes(); string(got) != "context" {
		t.Errorf(`bytes %q; want "context"`, got)
	}
	if got, rowErr := r.Outcome(); !bytes.Equal(got, tag) || rowErr != nil {
		t.Errorf("got the tag %x and the row error %v; want %x and none", got, rowErr, tag)
	}
	if _, rowErr := r.Outcome(); rowErr == nil || *rowErr != (RowError{"Code", "why"}) {
		t.Errorf(`got the row error %v; want the code "Code" and the message "why"`, rowErr)
	}
	if r.More() || r.Err() != nil {
		t.Errorf("at the end, More returns %t and Err returns %v; want false and no error", r.More(), r.Err())
	}
}

// A body is truncated at every length. The reader must report an error, and return no further data after it. An outcome
// that starts with an unknown type byte is an error too.
func TestTruncatedOrMalformedBodyIsAnError(t *testing.T) {
	whole := append(AppendSuccess(AppendMessage(nil, []byte("message"))), bytes.Repeat([]byte{7}, crypto.DataKeyTagBytes)...)
	for n := range whole {
		r := NewReader(whole[:n])
		r.Message()
		r.Outcome()
		if r.Err() == nil || r.More() || r.Bytes() != nil || r.TagKey() != nil {
			t.Errorf("truncated to %d bytes: got the error %v; want an error, and no further data", n, r.Err())
		}
	}
	r := NewReader([]byte{2})
	r.Outcome()
	if r.Err() == nil {
		t.Error("an outcome of the unknown kind 2 is accepted")
	}
}

// FuzzReader requires that the reader does not panic, and returns no more bytes than its input has.
func FuzzReader(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add(AppendMessage(nil, []byte("message")))
	f.Add(AppendRowError(nil, "Code", "why"))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := NewReader(b)
		read := len(r.Message())
		for r.More() {
			tag, rowErr := r.Outcome()
			read += len(tag) + len(r.Bytes())
			if rowErr != nil {
				read += len(rowErr.Code) + len(rowErr.Message)
			}
			r.KeyID()
		}
		if read > len(b) {
			t.Errorf("read %d of %d bytes", read, len(b))
		}
	})
}
