package actions

import (
	"io"
	"strings"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/cluster/api/auth"
	"meridian/cluster/api/wire"
	"meridian/cluster/audit"
	"meridian/cluster/share"
	"meridian/store/storepb"
)

// Call is one authenticated request on its way to an answer. It, its parameters and its scratch space are wiped and used
// again as soon as the action has returned: keep nothing of it.
type Call struct {
	auth.Caller
	RequestID string // lower-case UUID
	Action    *Action
	Params    wire.Params
	Body      []byte // rows of a batch action, see package batch; nil for every other
	Index     uint64 // index of the view that was answered from, sent as X-Meridian-Index; zero: of the node's state
	Wanted    cluster.ReadOptions
	Answer    *wire.Answer
	Stream    io.ReadCloser  // is the answer, if the action sets it; who sends it closes it
	Denial    *access.Denial // the permission that was missing
	Record    *audit.Record  // it outlasts Wipe

	grounds *storepb.Grounds // of a user's write
	crypto  *cryptoCall      // for what uses key material
	service *Service
	scratch []byte
	retired [][]byte // scratch that became too small, still to be wiped
}

// NewCall makes a call for one request after the other, with Wipe between them.
func (s *Service) NewCall(answer *wire.Answer) *Call {
	c := &Call{Answer: answer, Record: new(audit.Record), service: s}
	c.crypto = newCryptoCall(c)
	return c
}

// Owner is who the call's share of the node is counted for.
func (c *Call) Owner() share.Owner { return c.Identity.Owner }

// Size is the memory of the scratch space.
func (c *Call) Size() int { return cap(c.scratch) }

// Wipe clears all but the answer and the record.
func (c *Call) Wipe() {
	wire.Wipe(&c.scratch)
	for _, b := range c.retired {
		clear(b)
	}
	*c.crypto = cryptoCall{Call: c, onView: c.crypto.onView}
	*c = Call{Answer: c.Answer, Record: c.Record, crypto: c.crypto, service: c.service, scratch: c.scratch}
}

// Scratch returns an empty slice with room for n bytes that no other part of the request uses. It is wiped when the
// action has returned.
func (c *Call) Scratch(n int) []byte {
	at := len(c.scratch)
	if cap(c.scratch)-at < n {
		c.retired = append(c.retired, c.scratch)
		c.scratch = make([]byte, 0, max(n, min(2*(at+n), wire.KeptBuffer)))
		at = 0
	}
	c.scratch = c.scratch[:at+n]
	return c.scratch[at : at : at+n]
}

// ownParams copies the parameters out of the buffer that is going to be wiped, into one string.
func (c *Call) ownParams() {
	size := 0
	for i := range c.Params {
		size += len(c.Params[i].Name) + len(c.Params[i].Value)
	}
	var all strings.Builder
	all.Grow(size + len(c.Nonce))
	for i := range c.Params {
		all.WriteString(c.Params[i].Name)
		all.WriteString(c.Params[i].Value)
	}
	all.WriteString(c.Nonce)
	text := all.String()
	for i := range c.Params {
		p := &c.Params[i]
		n := len(p.Name)
		v := len(p.Value)
		p.Name = text[:n]
		p.Value = text[n : n+v]
		text = text[n+v:]
	}
	c.Nonce = text
}
