package access

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/fairshare"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// State gives access to the replicated state and the keyring. *cluster.Node implements it.
type State interface {
	ReadWith(ctx context.Context, o cluster.ReadOptions, f func(*store.View) error) error
	Applied() uint64
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
}

// Users looks up the identities of users' access keys. It caches them until the next change to any user or policy, and
// a cache hit takes no lock. It is safe for concurrent use.
type Users struct {
	state State
	cache atomic.Pointer[identityCache]
}

// identityCache holds identities as of one access index, which is the index of the last change to any user or policy.
type identityCache struct {
	accessIndex uint64
	validAt     atomic.Uint64 // an applied index at which accessIndex was current
	byKey       sync.Map      // access key id to *Identity
}

// NewUsers returns a Users with an empty cache.
func NewUsers(state State) *Users {
	u := &Users{state: state}
	u.cache.Store(new(identityCache))
	return u
}

// FindStale returns the identity of an access key according to this node's local state, or nil. It needs no lease, so
// the result may be out of date, and no response may rest on it alone: confirm an identity with Refresh, and a
// rejection with Find. The first call after any write opens a view to validate the cache.
func (u *Users) FindStale(ctx context.Context, accessKeyID string) (*Identity, error) {
	if cache := u.cache.Load(); cache.validAt.Load() == u.state.Applied() {
		if id, ok := cache.byKey.Load(accessKeyID); ok {
			return id.(*Identity), nil
		}
	}
	return u.read(ctx, cluster.ReadOptions{Stale: true}, accessKeyID)
}

// Find returns the current identity of an access key, or nil if no user has it. An inactive or expired key has an
// identity too, so the caller must check Active and Expires. Find fails immediately if the node has no lease.
func (u *Users) Find(ctx context.Context, accessKeyID string) (*Identity, error) {
	return u.read(ctx, cluster.ReadOptions{AtOnce: true}, accessKeyID)
}

// read looks up the identity of an access key on a view that is read with the options o.
func (u *Users) read(ctx context.Context, o cluster.ReadOptions, accessKeyID string) (id *Identity, err error) {
	err = u.state.ReadWith(ctx, o, func(v *store.View) (err error) {
		id, err = u.findInView(v, accessKeyID)
		return err
	})
	return id, err
}

// Refresh returns a user's identity as of the view v, or nil if the access key no longer exists. id must not be nil or
// an identity of the root.
func (u *Users) Refresh(v *store.View, id *Identity) (*Identity, error) {
	if id.accessIndex == v.AccessIndex() {
		return id, nil
	}
	return u.findInView(v, id.AccessKeyID)
}

// findInView returns the identity of an access key as of v, or nil. A view with a newer access index replaces the
// cache. An older view uses a temporary cache.
func (u *Users) findInView(v *store.View, accessKeyID string) (*Identity, error) {
	cache := u.cache.Load()
	if cache.accessIndex != v.AccessIndex() {
		old := cache
		cache = &identityCache{accessIndex: v.AccessIndex()}
		if cache.accessIndex > old.accessIndex {
			u.cache.CompareAndSwap(old, cache)
		}
	}
	cache.validAt.Store(v.Index())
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

// buildIdentity creates the identity of a user's access key, with its policies and its unwrapped secret.
func (u *Users) buildIdentity(v *store.View, user *storepb.User, k *storepb.AccessKey) (_ *Identity, err error) {
	region, _ := v.Region()
	id := &Identity{
		AccessKeyID: k.Id,
		Active:      !k.Inactive && !user.Disabled && !user.Pairing.GetUnusable(),
		Account:     region.Account,
		Principal:   policy.UserARN(region.Account, user.Name),
		Owner:       fairshare.Owner("user " + user.Name),
		UserID:      user.Id,
		UserName:    user.Name,
		Rates:       user.Rates,
		accessIndex: v.AccessIndex(),
	}
	if k.OnlyV3 {
		id.MinSignature = protocol.SignatureV3
	}
	if k.ExpiresMs != 0 {
		id.Expires = time.UnixMilli(k.ExpiresMs)
	}
	id.IsForeign = IsForeign(user, region.Region)
	id.Unavailable, err = whyUnavailable(v, user)
	if err != nil {
		return nil, err
	}
	id.Policies, err = Policies(v, user)
	if err != nil {
		return nil, err
	}
	id.Secret, err = u.state.Unwrap(crypto.AccessKeyBinding(region.Region, user.Id, k.Id), k.Wrapped)
	return id, err
}

// IsForeign reports whether a user was created in a region's partner.
func IsForeign(user *storepb.User, region string) bool {
	origin := user.Pairing.GetOrigin()
	return origin != "" && origin != region
}

// whyUnavailable says why a paired region cannot decide a user's requests now, or returns "".
func whyUnavailable(v *store.View, user *storepb.User) (string, error) {
	p, err := v.Pair()
	if !p.Exists() || user.Pairing.GetLocal() {
		return "", err
	}
	if p.IsSuspended() {
		return "the region may lack revocations of its partner " + p.Partner + ", and serves no paired user until it has " +
			"rejoined or has taken over. See " + protocol.LostRegionPage, nil
	}
	if isHeld, err := v.IsHeld(user); !isHeld {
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

// userKeyIDPattern matches the ids of users' access keys. The root's ids must not match it, so that neither can shadow
// the other.
var userKeyIDPattern = regexp.MustCompile(`^MRDU[A-Z2-7]{20}$`)

// IsUserKeyID reports whether id has the form that [NewAccessKey] generates.
func IsUserKeyID(id string) bool { return userKeyIDPattern.MatchString(id) }

// NewAccessKey generates a random id and secret for a user's access key.
func NewAccessKey() (id string, secret crypto.Secret) {
	const letters = "abcdefghijklmnopqrstuvwxyz234567"
	secret = make(crypto.Secret, 40)
	rand.Read(secret)
	for i, b := range secret {
		secret[i] = letters[int(b)%len(letters)]
	}
	return "MRDU" + rand.Text()[:20], secret
}
