package actions

import (
	"io"
	"strings"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/auth"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/audit"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Call holds an authenticated request and its response. A Call is reused: its parameters and scratch space are wiped as
// soon as the action returns, so a handler must not keep references to them.
type Call struct {
	auth.Caller
	RequestID      string // lower-case UUID
	Action         *Action
	Params         wire.Params
	Body           []byte           // the rows of a batch action (see package rows), otherwise nil
	Index          uint64           // log index for X-Meridian-Index; zero means the node's applied index
	ReadOptions    node.ReadOptions // the consistency that the request's headers ask for
	Conventions    Conventions      // set by another wire format
	Response       *wire.Response
	Stream         io.ReadCloser        // if set, replaces Response; the sender closes it
	Denial         *access.Denial       // the permission that was denied, if any
	ExchangeDenial string               // why a token was not exchanged for a session, if it was not
	TriedTrusts    []access.TriedTrust  // the details of ExchangeDenial
	Record         *audit.PendingRecord // the audit record, which Wipe does not clear
	Pending        string               // the value of protocol.HeaderPending, if any
	RepeatIn       string               // the value of protocol.HeaderRepeatIn, if any
	LacksLease     bool                 // the call has failed because no lease covered a read

	DeletedKeys map[crypto.KeyID]DeletedKeyCalls // see NoteRejection

	// NewHome is set for a write in a region that has handed over, and names the partner. PredatesHandover is set if a
	// paired user has sent that write on an older connection, and must repeat it on a new one.
	NewHome          string
	PredatesHandover bool

	Crypto *CryptoCall // the state of an action that uses key material

	// ReserveMemory charges the caller for the total memory that a handler holds beyond the request and a small
	// response. A handler whose response can be far larger than its request calls it as the response grows.
	ReserveMemory wire.ReserveFunc
	// RenewNonce, if set, is called when the region has already used a write's nonce. It replaces Nonce if the request
	// may be applied once more, and otherwise returns the error to respond with.
	RenewNonce func() *wire.Error

	failsCorruptItems bool // see RunBatch

	preconditions *storepb.Grounds // the state under which a user's write was authorized
	batch         *batchCache      // set if the call is an item of a batch whose items share a view
	firstKey      *store.Key       // see FirstKey and LastKey
	lastKey       *store.Key
	lastResult    *storepb.Result
	signedFor     string              // the region for which the request is signed, unless that is this one
	namedPartner  *storepb.Pair       // set if the request names the partner, by its key's ARN or else by its signature
	forPartner    []*storepb.PairItem // what the call's commands have changed of paired objects
	revokes       bool                // one of those changes may revoke access
	handover      *storepb.Handover   // see NoteHandover
	hasProposed   bool                // Proposer has used the request's nonce
	newKey        *assumedKey         // see AssumeNewKey
	service       *Service
	scratch       []byte
	retired       [][]byte // outgrown scratch buffers that still have to be wiped
}

// NewCall returns a Call that can serve one request after another, with a call of Wipe in between.
func (s *Service) NewCall(response *wire.Response) *Call {
	c := &Call{Response: response, Record: new(audit.PendingRecord), service: s}
	c.Crypto = newCryptoCall(c)
	return c
}

// Owner returns the user or access key to which the call's use of the node's resources is charged.
func (c *Call) Owner() fairshare.Owner { return c.Identity.Owner }

// Size returns the memory of the scratch space and of a batch's audit records, in bytes.
func (c *Call) Size() int { return cap(c.scratch) + c.Record.ItemBytes() }

// Wipe zeroes the scratch space and resets the call for reuse. It leaves the response and the audit record alone.
func (c *Call) Wipe() {
	wire.Wipe(&c.scratch)
	for _, b := range c.retired {
		clear(b)
	}
	*c.Crypto = CryptoCall{Call: c, onView: c.Crypto.onView}
	*c = Call{
		Response: c.Response, Record: c.Record, Crypto: c.Crypto, ReserveMemory: c.ReserveMemory,
		service: c.service, scratch: c.scratch,
	}
}

// Scratch returns an empty slice with capacity n that no other part of the request uses. It is wiped when the action
// has returned.
func (c *Call) Scratch(n int) []byte {
	at := len(c.scratch)
	if cap(c.scratch)-at < n {
		c.retired = append(c.retired, c.scratch)
		c.scratch = make([]byte, 0, max(n, min(2*(at+n), wire.MaxPooledBuffer)))
		at = 0
	}
	c.scratch = c.scratch[:at+n]
	return c.scratch[at : at : at+n]
}

// copyParams copies the parameters and the nonce out of the request's buffer, which will be wiped, with a single
// allocation.
func (c *Call) copyParams() {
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

// Config returns the configuration of the call's service. The caller must not modify it.
func (c *Call) Config() *Config { return &c.service.cfg }

// Peers returns the currently configured peer regions. The caller must not modify them.
func (c *Call) Peers() *Peers { return c.service.peers.Load() }

// BackupContentType is the Content-Type of a backup.
const BackupContentType = "application/octet-stream"
