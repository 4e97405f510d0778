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
	"meridian/cluster/share"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// State is where users are kept. *cluster.Node is one.
type State interface {
	ReadWith(ctx context.Context, o cluster.ReadOptions, f func(*store.View) error) error
	Applied() uint64
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
}

// Users finds the identities of users. Those that have called since the last change to any user or policy are found without a lock.
type Users struct {
	state  State
	newest atomic.Pointer[generation]
}

// generation has identities as of one access index.
type generation struct {
	index uint64
	seen  atomic.Uint64 // the index of a view that had it
	byKey sync.Map
}

// NewUsers makes one.
func NewUsers(state State) *Users {
	u := &Users{state: state}
	u.newest.Store(new(generation))
	return u
}

// Guess returns the identity of an access key, or nil, by what this node has. It needs no lease, and nothing may be answered from
// it: As confirms it, or Find a refusal. The first call after a write opens a view.
func (u *Users) Guess(ctx context.Context, accessKeyID string) (*Identity, error) {
	if g := u.newest.Load(); g.seen.Load() == u.state.Applied() {
		if id, ok := g.byKey.Load(accessKeyID); ok {
			return id.(*Identity), nil
		}
	}
	return u.read(ctx, cluster.ReadOptions{Stale: true}, accessKeyID)
}

// Find returns the identity that the region has for an access key, or nil. Without a lease it fails at once.
func (u *Users) Find(ctx context.Context, accessKeyID string) (*Identity, error) {
	return u.read(ctx, cluster.ReadOptions{AtOnce: true}, accessKeyID)
}

func (u *Users) read(ctx context.Context, o cluster.ReadOptions, accessKeyID string) (id *Identity, err error) {
	err = u.state.ReadWith(ctx, o, func(v *store.View) (err error) {
		id, err = u.find(v, accessKeyID)
		return err
	})
	return id, err
}

// As returns a user's identity as a view has it; nil if the access key is gone.
func (u *Users) As(v *store.View, id *Identity) (*Identity, error) {
	if id.index == v.AccessIndex() {
		return id, nil
	}
	return u.find(v, id.AccessKeyID)
}

func (u *Users) find(v *store.View, accessKeyID string) (*Identity, error) {
	g := u.newest.Load()
	if old := g; old.index != v.AccessIndex() {
		g = (&generation{index: v.AccessIndex()})
		if g.index > old.index {
			u.newest.CompareAndSwap(old, g)
		}
	}
	g.seen.Store(v.Index())
	if id, ok := g.byKey.Load(accessKeyID); ok {
		return id.(*Identity), nil
	}
	user, _, err := v.Owner(accessKeyID)
	if user == nil {
		return nil, err
	}
	id, err := u.build(v, user, user.AccessKey(accessKeyID))
	if err != nil {
		return nil, err
	}
	g.byKey.Store(id.AccessKeyID, id)
	return id, nil
}

func (u *Users) build(v *store.View, user *storepb.User, k *storepb.AccessKey) (_ *Identity, err error) {
	region, _ := v.Region()
	id := &Identity{
		AccessKeyID: k.Id, Active: !k.Inactive && !user.Disabled, Account: region.Account, Principal: policy.UserARN(region.Account, user.Name),
		Owner: share.Owner("user " + user.Name), UserID: user.Id, UserName: user.Name, Rates: user.Rates, index: v.AccessIndex(),
	}
	if k.OnlyV3 {
		id.MinSignature = V3
	}
	if k.ExpiresMs != 0 {
		id.Ends = time.UnixMilli(k.ExpiresMs)
	}
	id.Policies, err = Policies(v, user)
	if err != nil {
		return nil, err
	}
	id.Secret, err = u.state.Unwrap(crypto.AccessKeyOf(region.Region, user.Id, k.Id), k.Wrapped)
	return id, err
}

// Policies returns those of a user, in the order of its attachments.
func Policies(v *store.View, user *storepb.User) (all []*policy.Policy, _ error) {
	for _, a := range user.Policies {
		p, err := attached(v, a)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

func attached(v *store.View, a *storepb.Attachment) (*policy.Policy, error) {
	if !a.System {
		return v.AttachedPolicy(a.Name)
	}
	if compiled := compiledSystem[a.Name]; compiled != nil {
		return compiled()
	}
	return nil, fmt.Errorf("access: this build has no system policy %s", a.Name)
}

// userKeyID is the form of users' access keys, which the root's may not have: so neither can ever hide the other.
var userKeyID = regexp.MustCompile(`^MRDU[A-Z2-7]{20}$`)

// IsUserKeyID reports whether NewAccessKey could have made an id.
func IsUserKeyID(id string) bool { return userKeyID.MatchString(id) }

// NewAccessKey makes one for a user.
func NewAccessKey() (id string, secret crypto.Secret) {
	const letters = "abcdefghijklmnopqrstuvwxyz234567"
	secret = make(crypto.Secret, 40)
	rand.Read(secret)
	for i, b := range secret {
		secret[i] = letters[int(b)%len(letters)]
	}
	return "MRDU" + rand.Text()[:20], secret
}
