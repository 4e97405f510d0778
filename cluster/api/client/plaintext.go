package client

import (
	"bytes"
	"encoding/base64"
	"net/http/httptrace"
	"sync"
	"unsafe"
)

// Plaintext is the wire form of the Plaintext parameter or response field, for use with [Client.Call]. It holds Base64,
// unless the ciphertext was created from text that is not Base64, in which case it holds that text. Unlike a string, it
// can be wiped. The typed methods convert to and from this form themselves.
type Plaintext []byte

// PlaintextOf returns the Base64 encoding of data.
func PlaintextOf(data []byte) Plaintext { return base64.StdEncoding.AppendEncode(nil, data) }

// Decode returns the bytes that the Base64 encodes. The caller should wipe them after use.
func (p Plaintext) Decode() ([]byte, error) {
	data, err := base64.StdEncoding.AppendDecode(nil, p)
	if err != nil {
		clear(data)
		return nil, err
	}
	return data, nil
}

// Param returns p as a parameter value. The string shares p's memory, so it must not be used after Wipe.
func (p Plaintext) Param() string { return unsafe.String(unsafe.SliceData(p), len(p)) }

// Wipe overwrites p with zeros.
func (p Plaintext) Wipe() { clear(p) }

// MarshalText implements encoding.TextMarshaler. It returns p unchanged.
func (p Plaintext) MarshalText() ([]byte, error) { return p, nil }

// UnmarshalText implements encoding.TextUnmarshaler. It stores a copy of text.
func (p *Plaintext) UnmarshalText(text []byte) error {
	*p = bytes.Clone(text)
	return nil
}

// formWiper wipes the form body of a request as soon as the attempt has finished and net/http has stopped reading the
// body. The transport may still be sending after a response has arrived or the caller has given up.
type formWiper struct {
	mu                sync.Mutex
	form              []byte
	sending, finished bool
}

// addHooks makes trace tell w when the transport starts and stops sending the body.
func (w *formWiper) addHooks(trace *httptrace.ClientTrace) {
	trace.WroteHeaders = func() { w.setFlag(&w.sending, true) }
	trace.WroteRequest = func(httptrace.WroteRequestInfo) { w.setFlag(&w.sending, false) }
}

// finish records that the attempt is over.
func (w *formWiper) finish() { w.setFlag(&w.finished, true) }

// setFlag sets one of w's flags, and wipes the form if it is no longer in use.
func (w *formWiper) setFlag(flag *bool, to bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*flag = to
	if w.finished && !w.sending {
		clear(w.form)
	}
}
