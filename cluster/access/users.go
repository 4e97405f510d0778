package access

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/access/oidc"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// State gives access to the replicated state and the keyring. *node.Node implements it.
type State interface {
	oidc.Keyring
	ReadWith(ctx context.Context, o node.ReadOptions, f func(*store.View) error) error
	Applied() uint64
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
}

// Users looks up the identities of users' access keys and sessions. It caches them until the next change to any user,
// policy or issuer, and a cache hit takes no lock. It is safe for concurrent use.
type Users struct {
	state    State
	cache    atomic.Pointer[identityCache]
	sessions sessionCache
}

// identityCache holds identities as of one access index, which is the index of the last such change.
type identityCache struct {
	accessIndex uint64
	validAt     atomic.Uint64 // an applied index at which accessIndex was current
	byKey       sync.Map      // access key id to *Identity
}

// NewUsers returns a Users with an empty cache.
func NewUsers(state State) *Users {
	u := &Users{state: state}
	u.cache.Store(new(identityCache))
	u.sessions.seed = maphash.MakeSeed()
	return u
}

// FindStale returns the identity of a credential according to this node's local state, or nil. It needs no lease, so
// the result may be out of date, and no response may rest on it alone: confirm an identity with Refresh, and a
// rejection with Find. The first call after any write opens a view to validate the cache.
func (u *Users) FindStale(ctx context.Context, c Credential) (*Identity, error) {
	if cache := u.cache.Load(); cache.validAt.Load() == u.state.Applied() {
		if c.SessionToken != "" {
			if id := u.sessions.get(c, cache.accessIndex); id != nil {
				return id, nil
			}
		} else if id, ok := cache.byKey.Load(c.AccessKeyID); ok {
			return unlessTrust(id.(*Identity)), nil
		}
	}
	return u.read(ctx, node.ReadOptions{Stale: true}, c)
}

// Find returns the current identity of a credential, or nil if no user has the access key, or the trust of the session.
// An inactive, revoked or expired credential has an identity too, so the caller must check that. Find fails immediately
// if the node has no lease. The error may be ErrMalformedSession.
func (u *Users) Find(ctx context.Context, c Credential) (*Identity, error) {
	return u.read(ctx, node.ReadOptions{AtOnce: true}, c)
}

// Remember caches the identity of a session. The caller must have verified a signature of it, so that made-up tokens
// evict nothing.
func (u *Users) Remember(id *Identity) {
	if slot := u.sessions.slot(id.AccessKeyID); slot.Load() != id {
		slot.Store(id)
	}
}

// read looks up the identity of a credential on a view that is read with the options o.
func (u *Users) read(ctx context.Context, o node.ReadOptions, c Credential) (id *Identity, err error) {
	err = u.state.ReadWith(ctx, o, func(v *store.View) (err error) {
		id, err = u.findInView(v, c)
		return err
	})
	return id, err
}

// Refresh returns a user's identity as of the view v, or nil if its access key or trust no longer exists. id must be the
// identity of a user.
func (u *Users) Refresh(v *store.View, id *Identity) (*Identity, error) {
	if id.accessIndex == v.AccessIndex() {
		return id, nil
	}
	return u.findInView(v, id.Credential())
}

// findInView returns the identity of a credential as of v, or nil.
func (u *Users) findInView(v *store.View, c Credential) (*Identity, error) {
	if c.SessionToken == "" {
		id, err := u.findKey(v, c.AccessKeyID)
		return unlessTrust(id), err
	}
	if id := u.sessions.get(c, u.cacheFor(v).accessIndex); id != nil {
		return id, nil
	}
	session, err := parseSession(c)
	if err != nil {
		return nil, err
	}
	parent, err := u.findKey(v, session.TrustId)
	if parent == nil || parent.trust == nil {
		return nil, err
	}
	id := newSessionIdentity(parent, c.SessionToken, session)
	isLockedOut, err := v.IsLockedOut(id.Person, time.UnixMilli(session.IssuedMs))
	id.Session.IsRevoked = id.Session.IsRevoked || isLockedOut
	return id, err
}

func unlessTrust(id *Identity) *Identity {
	if id == nil || id.trust != nil {
		return nil
	}
	return id
}

// cacheFor returns the cache for a view. A view with a newer access index replaces the cache. An older view gets a
// temporary one.
func (u *Users) cacheFor(v *store.View) *identityCache {
	cache := u.cache.Load()
	if cache.accessIndex != v.AccessIndex() {
		old := cache
		cache = &identityCache{accessIndex: v.AccessIndex()}
		if cache.accessIndex > old.accessIndex {
			u.cache.CompareAndSwap(old, cache)
		}
	}
	cache.validAt.Store(v.Index())
	return cache
}

// findKey returns the identity of an access key or a trust as of v, or nil.
func (u *Users) findKey(v *store.View, accessKeyID string) (*Identity, error) {
	cache := u.cacheFor(v)
	if id, ok := cache.byKey.Load(accessKeyID); ok {
		return id.(*Identity), nil
	}
	user, _, err := v.Owner(accessKeyID)
	if user == nil {
		return nil, err
	}
	id, err := u.buildIdentity(v, user, user.AccessKey(accessKeyID))
	if err != nil {
		return nil, err
	}
	cache.byKey.Store(id.AccessKeyID, id)
	return id, nil
}

// buildIdentity creates the identity of a user's access key or trust, with its policies and its unwrapped secret.
func (u *Users) buildIdentity(v *store.View, user *storepb.User, k *storepb.AccessKey) (_ *Identity, err error) {
	region, _ := v.Region()
	id := &Identity{AccessKeyID: k.Id, Active: !user.Disabled && !user.Pairing.GetUnusable(), Person: k.CreatedBy}
	if k.OnlyV3 {
		id.MinSignature = protocol.SignatureV3
	}
	if k.ExpiresMs != 0 {
		id.Expires = time.UnixMilli(k.ExpiresMs)
	}
	id.Principal, err = principalOf(v, user, k)
	if err != nil {
		return nil, err
	}
	id.Secret, err = u.state.Unwrap(crypto.AccessKeyBinding(region.Region, user.Id, k.Id), k.Wrapped)
	if err != nil || k.Trust == nil {
		id.Active = id.Active && !k.Inactive
		return id, err
	}
	issuer, err := v.Issuer(k.Trust.IssuerId)
	if err == nil {
		issuer, err = oidc.Authentic(u.state, issuer)
	}
	isActive := !k.Inactive && issuer != nil && !issuer.Removed && bytes.HasSuffix(id.Secret, trustDigest(k.Trust))
	id.trust = &trustIdentity{k.Trust, issuer, isActive, region.Restored, user.Grants, k.Trust.Describe()}
	return id, err
}

func principalOf(v *store.View, user *storepb.User, k *storepb.AccessKey) (Principal, error) {
	region, _ := v.Region()
	pair, errPair := v.Pair()
	unavailable, errHeld := whyUnavailable(v, pair, user, k)
	policies, errPolicies := Policies(v, user)
	var takeover time.Time
	if pair.HomeSinceMs() > 0 && !user.Pairing.GetLocal() {
		takeover = lastReplayableDate(pair, k)
	}
	return Principal{
		Kind:        KindUser,
		ARN:         policy.UserARN(region.Account, user.Name),
		Account:     region.Account,
		Owner:       fairshare.Owner("user " + user.Name),
		UserID:      user.Id,
		UserName:    user.Name,
		Policies:    policies,
		Rates:       user.Rates,
		IsForeign:   IsForeign(user, region.Region),
		Pairing:     user.Pairing,
		Takeover:    takeover,
		Unavailable: unavailable,
		accessIndex: v.AccessIndex(),
	}, cmp.Or(errPair, errHeld, errPolicies)
}

// lastReplayableDate returns the date up to which the partner may have applied an access key's writes as their home.
func lastReplayableDate(p *storepb.Pair, k *storepb.AccessKey) time.Time {
	return time.UnixMilli(max(p.HomeSinceMs(), pair.LatestDate(p.PartnerPostdated, k.GetId())))
}

// IsForeign reports whether a user was created in a region's partner.
func IsForeign(user *storepb.User, region string) bool {
	origin := user.Pairing.GetOrigin()
	return origin != "" && origin != region
}

// whyUnavailable says why a paired region cannot decide a user's requests now, or returns "".
func whyUnavailable(v *store.View, p *storepb.Pair, user *storepb.User, k *storepb.AccessKey) (string, error) {
	if !p.Exists() || user.Pairing.GetLocal() {
		return "", nil
	}
	if p.IsSuspended() {
		return "the region may lack revocations of its partner " + p.Partner + ", and serves no paired user until it has " +
			"rejoined or has taken over. See " + protocol.LostRegionPage, nil
	}
	if isHeld, err := v.IsHeld(user); !isHeld && !p.HoldsAccessKey(k) {
		return "", err
	}
	return "the user's permissions are still arriving from " + p.Partner, nil
}

// Policies returns the parsed policies of a user, in the order of the user's attachments.
func Policies(v *store.View, user *storepb.User) (all []*policy.Policy, _ error) {
	for _, a := range user.Policies {
		p, err := AttachedPolicy(v, a)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// AttachedPolicy returns the compiled policy that an attachment names: a custom policy from v, or a system policy from
// this build.
func AttachedPolicy(v *store.View, a *storepb.Attachment) (*policy.Policy, error) {
	if !a.System {
		return v.AttachedPolicy(a.Name)
	}
	if compiled := compiledSystemPolicies[a.Name]; compiled != nil {
		return compiled()
	}
	return nil, fmt.Errorf("access: this build has no system policy %s", a.Name)
}

// IsSystemPolicy reports whether this build has a system policy of that name.
func IsSystemPolicy(name string) bool { return compiledSystemPolicies[name] != nil }

// The id of a user's access key is a prefix and random Base32 characters. The root's ids must not have that form, so that
// neither can shadow the other.
const (
	userKeyPrefix      = "MRDU"
	userKeyRandomChars = 20
)

// IsUserKeyID reports whether id has the form that [NewAccessKey] generates.
func IsUserKeyID(id string) bool {
	random, ok := strings.CutPrefix(id, userKeyPrefix)
	return ok && len(random) == userKeyRandomChars && strings.TrimLeft(random, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}

// NewAccessKey generates a random id and secret for a user's access key.
func NewAccessKey() (id string, secret crypto.Secret) {
	const letters = "abcdefghijklmnopqrstuvwxyz234567"
	secret = make(crypto.Secret, 40)
	rand.Read(secret)
	for i, b := range secret {
		secret[i] = letters[int(b)%len(letters)]
	}
	return userKeyPrefix + rand.Text()[:userKeyRandomChars], secret
}
