package auth

import (
	"context"
	"errors"
	"strings"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/store"
)

// NonceWindow is the maximum skew, in either direction, between a request's timestamp and the node's clock. A nonce is
// remembered for this long after its request's timestamp.
const NonceWindow = store.NonceWindow

// Verifier authenticates requests.
type Verifier struct {
	// FindLink returns the identity of a linked region, or nil if the region is not linked. If it is nil, none is.
	FindLink func(ctx context.Context, region string) (*access.Identity, error)

	root  *access.RootIdentities
	users *access.Users
	hosts hostSet
}

// NewVerifier returns a Verifier for a node. hosts lists the node's names and addresses, without ports.
func NewVerifier(root *access.RootIdentities, users *access.Users, hosts []string) (*Verifier, error) {
	set, err := newHostSet(hosts)
	return &Verifier{root: root, users: users, hosts: set}, err
}

// Caller describes who signed a request, and when and from where the request came.
type Caller struct {
	Identity *access.Identity // a user's identity may be stale; confirm it with access.Users.Refresh
	Nonce    string
	Time     time.Time // the request's timestamp
	Arrived  time.Time // the node's clock when the request arrived
	Source   string    // the client's address and port
	Secure   bool      // the request came over TLS
}

// Verify authenticates a request. It checks, in this order, that the access key exists, the signature is valid, the
// access key is active and unexpired, the Host header names this node, and the timestamp is within NonceWindow. It does
// not detect replays: call [Nonces.Use] next.
//
// The error is a *wire.Error, or an error from reading the region's state. If there is an error, the returned Caller is
// only who the request claims to be, and its Identity may be nil.
func (v *Verifier) Verify(x *wire.Request, now time.Time) (c Caller, err error) {
	timestamp, timeErr := checkTime(x, now)
	c = Caller{
		Nonce:   x.Claim.Nonce,
		Time:    timestamp,
		Arrived: now,
		Source:  x.HTTP.RemoteAddr,
		Secure:  x.HTTP.TLS != nil,
	}
	c.Identity, err = v.identify(x, now)
	switch {
	case err != nil:
		return c, err
	case !v.hosts.matches(x.HTTP):
		return c, wire.Invalid("Host",
			"this node does not serve that host name; use one of its configured names, or add the name to its configuration")
	case timeErr != nil:
		return c, timeErr
	}
	return c, nil
}

// identify finds the identity of the request's access key and checks the signature.
//
// Root access keys come from the configuration, so they need no replicated state. A user's access key is first looked
// up in the node's possibly stale state. If that check fails, identify repeats the lookup under a read lease, so that
// stale state never causes a rejection. Without a lease it fails immediately instead of waiting.
func (v *Verifier) identify(x *wire.Request, now time.Time) (*access.Identity, error) {
	if x.Claim.SessionToken != "" {
		return v.identifySession(x, now)
	}
	if id, ok := v.root.Lookup(x.Claim.AccessKeyID); ok {
		return id, v.checkSignature(x, id, now)
	}
	// A link's secret is unknown to every other action.
	isSync := x.Claim.Action == protocol.ActionSyncKeys && x.Claim.Version == protocol.MeridianVersion
	if region, ok := strings.CutPrefix(x.Claim.AccessKeyID, protocol.LinkKeyPrefix); ok && isSync && v.FindLink != nil {
		id, err := v.FindLink(x.HTTP.Context(), region)
		if err != nil {
			return nil, err
		}
		return id, v.checkSignature(x, id, now)
	}
	return v.identifyUser(x, now)
}

// IsRegional reports whether a request claims to be from root, a linked region or a local user. It checks no signature,
// and reads the node's possibly stale state.
func (v *Verifier) IsRegional(x *wire.Request) bool {
	_, isRoot := v.root.Lookup(x.Claim.AccessKeyID)
	isLink := strings.HasPrefix(x.Claim.AccessKeyID, protocol.LinkKeyPrefix)
	if x.Claim.SessionToken == "" && (isRoot || isLink) {
		return true
	}
	id, err := v.users.FindStale(x.HTTP.Context(), credentialOf(x))
	return err == nil && id != nil && id.Pairing.GetLocal()
}

func (v *Verifier) identifySession(x *wire.Request, now time.Time) (*access.Identity, error) {
	id, err := v.identifyUser(x, now)
	switch {
	case err == nil:
		v.users.Remember(id)
	case errors.Is(err, access.ErrMalformedSession):
		failure := wire.NewError(protocol.CodeInvalidSecurityToken)
		if x.V4 {
			failure.Recommend = "Unset AWS_SESSION_TOKEN."
		}
		err = failure
	}
	return id, err
}

func (v *Verifier) identifyUser(x *wire.Request, now time.Time) (*access.Identity, error) {
	credential := credentialOf(x)
	cached, err := v.users.FindStale(x.HTTP.Context(), credential)
	if err != nil {
		return nil, err
	}
	authErr := v.checkSignature(x, cached, now)
	if authErr == nil {
		return cached, nil
	}
	id, err := v.users.Find(x.HTTP.Context(), credential)
	switch {
	case err != nil:
		return nil, err
	case id != cached:
		authErr = v.checkSignature(x, id, now)
	}
	return id, authErr
}

func credentialOf(x *wire.Request) access.Credential {
	return access.Credential{AccessKeyID: x.Claim.AccessKeyID, SessionToken: x.Claim.SessionToken}
}

// CheckUsable returns an error if a credential is unknown (id is nil), inactive, revoked or expired, or if the region
// cannot serve its user now. A session of an unknown trust counts as expired, so that SDKs exchange their token again.
func CheckUsable(id *access.Identity, c access.Credential, now time.Time) error {
	switch {
	case c.SessionToken != "" && (id == nil || id.Session.IsRevoked || !now.Before(id.Expires)):
		return wire.NewError(protocol.CodeInvalidSecurityTokenExpired)
	case id == nil:
		return wire.NewError(protocol.CodeInvalidAccessKeyIdNotFound, wire.Truncate(c.AccessKeyID))
	case !id.Active:
		return wire.NewError(protocol.CodeForbiddenAccessKey, id.AccessKeyID)
	case !id.Expires.IsZero() && !now.Before(id.Expires):
		return wire.NewError(protocol.CodeForbiddenAccessKey,
			id.AccessKeyID+", which expired at "+id.Expires.UTC().Format(wire.TimeLayout)+",")
	case id.Unavailable != "":
		return wire.Unavailable(id.Unavailable, time.Second)
	}
	return nil
}

// IsTimely reports whether a node whose clock shows now accepts the request's timestamp.
func IsTimely(x *wire.Request, now time.Time) bool {
	_, err := checkTime(x, now)
	return err == nil
}

// checkTime parses the request's timestamp and checks that it is within NonceWindow of now. It returns a timestamp that
// is outside the window together with the error.
func checkTime(x *wire.Request, now time.Time) (time.Time, *wire.Error) {
	if x.V4 {
		return checkTimeV4(x.Claim.Timestamp, now)
	}
	name := "Timestamp"
	if x.V3 {
		name = "x-acs-date"
	}
	timestamp, ok := parseTime(x.Claim.Timestamp)
	if !ok {
		return time.Time{}, wire.NewError(protocol.CodeInvalidTimeStampFormat, name)
	}
	if skew := now.Sub(timestamp); skew > NonceWindow || skew < -NonceWindow {
		serverTime := now.UTC().Format(wire.TimeLayout)
		err := wire.NewError(protocol.CodeInvalidTimeStampExpired, name, serverTime)
		return timestamp, err.With(protocol.ErrorDetails{ServerTime: serverTime})
	}
	return timestamp, nil
}

// parseTime parses a time of exactly the form YYYY-MM-DDThh:mm:ssZ.
func parseTime(s string) (time.Time, bool) {
	if len(s) != len(wire.TimeLayout) || s[len(s)-1] != 'Z' {
		return time.Time{}, false // time.Parse would accept fractional seconds
	}
	t, err := time.Parse(time.RFC3339, s) // accepts the same here as wire.TimeLayout, and has a faster parser
	return t, err == nil
}

// Use records the nonce of an authenticated request until the request's timestamp leaves NonceWindow. It returns an
// error if the request is or may be a replay, if the nonce does not fit within the limits, or after Close. write says
// whether the action is a write, whose nonce the replicated state also checks.
func (g *Nonces) Use(c Caller, now time.Time, write bool) *wire.Error {
	owner := string(c.Identity.Owner)
	switch g.record(owner, c.Identity.AccessKeyID, c.Nonce, c.Time, now, write) {
	case nonceFresh:
		return nil
	case nonceUsed:
		return wire.NewError(protocol.CodeSignatureNonceUsed, c.Nonce)
	case nonceBeforeFloor:
		return errBeforeFloor(c.Time, g.Since(now))
	case nonceOwnerFull:
		return g.limitError(owner, owner+" has too many unexpired nonces on this node", now)
	case nonceClosed:
		return wire.Unavailable("it is shutting down", time.Second)
	default:
		return g.limitError(owner, "this node's nonce cache is nearly full, and "+owner+" has used its share", now)
	}
}

// errBeforeFloor returns the error for a request that is dated before the floor, since. Retry-After is the difference,
// which is how long a client with a slow clock needs to reach the floor.
func errBeforeFloor(timestamp, since time.Time) *wire.Error {
	reason := "the request is dated " + timestamp.UTC().Format(wire.TimeLayout) +
		", and the node cannot detect replays of requests from before " + since.Format(wire.TimeLayout)
	e := wire.Unavailable(reason, max(since.Sub(timestamp), time.Second))
	e.Recommend = "Sign the request again with the current time and a new nonce, then send it to another node or wait " +
		"for Retry-After. Check the client's clock."
	return e
}
