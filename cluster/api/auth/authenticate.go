package auth

import (
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/wire"
)

// NonceWindow is how far a request's time may be from the node's clock, either way, and how long after that time its
// nonce is remembered.
const NonceWindow = 15 * time.Minute

// Verifier judges what requests claim.
type Verifier struct {
	identities *access.Identities
	hosts      hostSet
}

// NewVerifier makes one for a node that has these names and addresses, without ports.
func NewVerifier(identities *access.Identities, hosts []string) (*Verifier, error) {
	set, err := newHostSet(hosts)
	return &Verifier{identities, set}, err
}

// Caller is who signed a request, and when.
type Caller struct {
	Identity *access.Identity
	Nonce    string
	Time     time.Time // the request's Timestamp
}

// Verify demands, in this order, a known access key, a right signature, an active key, a host that is ours, and a time within
// the window. Nonces.Use comes next.
func (v *Verifier) Verify(x *wire.Request, now time.Time) (Caller, *wire.Error) {
	id, err := v.signedBy(x)
	switch {
	case err != nil:
		return Caller{}, err
	case !id.Active:
		return Caller{}, wire.NewError(wire.CodeForbiddenAccessKey, id.AccessKeyID)
	case id.MinSignature == access.V3 && !x.V3:
		return Caller{}, wire.NewError(wire.CodeInvalidSignatureMethod, "of V1 with access key "+id.AccessKeyID, "those of V3")
	case !v.hosts.ours(x.HTTP):
		return Caller{}, wire.Invalid("Host", "this node has no such name; call it by one of its own, or add the name to its configuration")
	}
	stamp, err := checkTime(x, now)
	return Caller{id, x.Claim.Nonce, stamp}, err
}

// checkTime reads the time of a request and compares it with the node's clock.
func checkTime(x *wire.Request, now time.Time) (time.Time, *wire.Error) {
	name := "Timestamp"
	if x.V3 {
		name = "x-acs-date"
	}
	stamp, ok := parseTime(x.Claim.Timestamp)
	if !ok {
		return time.Time{}, wire.NewError(wire.CodeInvalidTimeStampFormat, name)
	}
	if off := now.Sub(stamp); off > NonceWindow || off < -NonceWindow {
		return time.Time{}, wire.NewError(wire.CodeInvalidTimeStampExpired, name, now.UTC().Format(wire.TimeLayout))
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
	switch g.use(c.Identity.AccessKeyID, c.Nonce, c.Time, now, write) {
	case nonceFresh:
		return nil
	case nonceUsed:
		return wire.NewError(wire.CodeSignatureNonceUsed, c.Nonce)
	case nonceForgotten:
		return errForgotten(c.Time, g.Since(now))
	case nonceKeyFull:
		return wire.Throttled("access key "+c.Identity.AccessKeyID+" has too many live nonces on this node", nonceRetry)
	case nonceClosed:
		return wire.Unavailable("it is shutting down", time.Second)
	default:
		return wire.Throttled("this node has little room for nonces left, and access key "+c.Identity.AccessKeyID+" has its share", nonceRetry)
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
