package client

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"net/http/httptrace"
	"sync"
	"unsafe"
)

// Plaintext is the parameter or member of that name, as it travels: Base64, or the text that was sealed as one. Unlike a
// string it can be wiped. What passes through the buffers of net/http and crypto/tls is out of reach.
type Plaintext []byte

// PlaintextOf encodes data.
func PlaintextOf(data []byte) Plaintext { return base64.StdEncoding.AppendEncode(nil, data) }

// Decode returns what the Base64 stands for, which the caller wipes.
func (p Plaintext) Decode() ([]byte, error) {
	data, err := base64.StdEncoding.AppendDecode(nil, p)
	if err != nil {
		clear(data)
		return nil, err
	}
	return data, nil
}

// Param is the text for the parameters of a call. It is no copy, and of no use after Wipe.
func (p Plaintext) Param() string { return unsafe.String(unsafe.SliceData(p), len(p)) }

// Wipe overwrites it with zeros.
func (p Plaintext) Wipe() { clear(p) }

// MarshalText shows it.
func (p Plaintext) MarshalText() ([]byte, error) { return p, nil }

// UnmarshalText takes it out of an answer.
func (p *Plaintext) UnmarshalText(text []byte) error {
	*p = bytes.Clone(text)
	return nil
}

// wiper wipes the form of a request once nobody reads it: net/http may still be sending when an answer has come, or the
// caller has given up.
type wiper struct {
	mu            sync.Mutex
	form          []byte
	sending, over bool
}

// follow returns req, watched.
func (w *wiper) follow(req *http.Request) *http.Request {
	return req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		WroteHeaders: func() { w.set(&w.sending, true) },
		WroteRequest: func(httptrace.WroteRequestInfo) { w.set(&w.sending, false) },
	}))
}

// end says that the attempt is over.
func (w *wiper) end() { w.set(&w.over, true) }

func (w *wiper) set(flag *bool, to bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*flag = to
	if w.over && !w.sending {
		clear(w.form)
	}
}
