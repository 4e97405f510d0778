package auth

import (
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

// NonceWindow is how far a request's time may be from the node's clock, either way, and how long after that time its
// nonce is remembered.
const NonceWindow = 15 * time.Minute

// Verifier judges what requests claim.
type Verifier struct {
	root  *access.Identities
	users *access.Users
	hosts hostSet
}

// NewVerifier makes one for a node that has these names and addresses, without ports.
func NewVerifier(root *access.Identities, users *access.Users, hosts []string) (*Verifier, error) {
	set, err := newHostSet(hosts)
	return &Verifier{root, users, set}, err
}

// Caller is who signed a request, when and where.
type Caller struct {
	Identity *access.Identity // that of a user may be stale: see access.Users.As
	Nonce    string
	Time     time.Time // the request's Timestamp
	Arrived  time.Time // by the node's clock
	Source   string    // address and port
	Secure   bool      // it came over TLS
}

// Verify demands, in this order, a known access key, a right signature, an active key, a host that is ours, and a time within
// the window. Nonces.Use comes next. Beside an error, a *wire.Error or one of the region, the caller is only who the request claims to be.
func (v *Verifier) Verify(x *wire.Request, now time.Time) (c Caller, err error) {
	stamp, untimely := checkTime(x, now)
	c = Caller{Nonce: x.Claim.Nonce, Time: stamp, Arrived: now, Source: x.HTTP.RemoteAddr, Secure: x.HTTP.TLS != nil}
	c.Identity, err = v.identify(x, now)
	switch {
	case err != nil:
		return c, err
	case !v.hosts.ours(x.HTTP):
		return c, wire.Invalid("Host", "this node has no such name; call it by one of its own, or add the name to its configuration")
	case untimely != nil:
		return c, untimely
	}
	return c, nil
}

// identify knows the root without the state. Anybody else it refuses only under a lease, and waits for none.
func (v *Verifier) identify(x *wire.Request, now time.Time) (*access.Identity, error) {
	if id, ok := v.root.Lookup(x.Claim.AccessKeyID); ok {
		return id, v.signedBy(x, id, now)
	}
	guess, err := v.users.Guess(x.HTTP.Context(), x.Claim.AccessKeyID)
	if err != nil {
		return nil, err
	}
	refused := v.signedBy(x, guess, now)
	if refused == nil {
		return guess, nil
	}
	id, err := v.users.Find(x.HTTP.Context(), x.Claim.AccessKeyID)
	switch {
	case err != nil:
		return nil, err
	case id != guess:
		refused = v.signedBy(x, id, now)
	}
	return id, refused
}

// Usable refuses an access key that has no identity, is switched off or has ended.
func Usable(id *access.Identity, accessKeyID string, now time.Time) error {
	switch {
	case id == nil:
		return wire.NewError(protocol.CodeInvalidAccessKeyIdNotFound, wire.Shorten(accessKeyID))
	case !id.Active:
		return wire.NewError(protocol.CodeForbiddenAccessKey, id.AccessKeyID)
	case !id.Ends.IsZero() && !now.Before(id.Ends):
		return wire.NewError(protocol.CodeForbiddenAccessKey, id.AccessKeyID+", which ended at "+id.Ends.UTC().Format(wire.TimeLayout)+",")
	}
	return nil
}

// checkTime reads the time of a request and compares it with the node's clock.
func checkTime(x *wire.Request, now time.Time) (time.Time, *wire.Error) {
	name := "Timestamp"
	if x.V3 {
		name = "x-acs-date"
	}
	stamp, ok := parseTime(x.Claim.Timestamp)
	if !ok {
		return time.Time{}, wire.NewError(protocol.CodeInvalidTimeStampFormat, name)
	}
	if off := now.Sub(stamp); off > NonceWindow || off < -NonceWindow {
		serverTime := now.UTC().Format(wire.TimeLayout)
		err := wire.NewError(protocol.CodeInvalidTimeStampExpired, name, serverTime)
		return stamp, err.With(protocol.ErrorDetails{ServerTime: serverTime})
	}
	return stamp, nil
}

// parseTime reads exactly YYYY-MM-DDThh:mm:ssZ.
func parseTime(s string) (time.Time, bool) {
	if len(s) != len(wire.TimeLayout) || s[len(s)-1] != 'Z' {
		return time.Time{}, false // time.Parse would take fractions of a second
	}
	t, err := time.Parse(wire.TimeLayout, s)
	return t, err == nil
}

// Use takes the nonce of a request for good, until the request's time is out of the window.
func (g *Nonces) Use(c Caller, now time.Time, write bool) *wire.Error {
	switch g.use(string(c.Identity.Owner), c.Identity.AccessKeyID, c.Nonce, c.Time, now, write) {
	case nonceFresh:
		return nil
	case nonceUsed:
		return wire.NewError(protocol.CodeSignatureNonceUsed, c.Nonce)
	case nonceForgotten:
		return errForgotten(c.Time, g.Since(now))
	case nonceKeyFull:
		return wire.Throttled(string(c.Identity.Owner)+" has too many live nonces on this node", nonceRetry)
	case nonceClosed:
		return wire.Unavailable("it is shutting down", time.Second)
	default:
		return wire.Throttled("this node has little room for nonces left, and "+string(c.Identity.Owner)+" has its share", nonceRetry)
	}
}

// errForgotten refuses a request dated before since. A client whose clock is behind gets there after the difference.
func errForgotten(stamp, since time.Time) *wire.Error {
	e := wire.Unavailable("the request is dated "+stamp.UTC().Format(wire.TimeLayout)+", and the node no longer knows which requests it answered before "+
		since.Format(wire.TimeLayout), max(since.Sub(stamp), time.Second))
	e.Recommend = "Sign the request again, with the present time and a fresh nonce, and send it to another node or after Retry-After. Check the client's clock."
	return e
}

// nonceRetry is how long a caller waits before it tries a full nonce guard again: nonces leave by the minute.
const nonceRetry = time.Minute
