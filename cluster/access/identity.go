package access

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/base/fairshare"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// RootKey is an access key of the root, as it is configured.
type RootKey struct {
	ID           string             // 1 to 128 of A-Z a-z 0-9 . _ -
	Secret       crypto.Secret      // at least MinSecretBytes
	Inactive     bool               // correctly signed requests are rejected with a distinct error
	MinSignature protocol.Signature // older schemes are rejected
}

// MinSecretBytes is the minimum length of an access key's secret.
const MinSecretBytes = 16

// Kind is the kind of a principal.
type Kind uint8

// The kinds of principals.
const (
	// KindAnonymous has not signed its request, and may only exchange a token for a session.
	KindAnonymous Kind = iota
	// KindRoot may do everything.
	KindRoot
	// KindUser may do what its policies allow. It signs with an access key or a session.
	KindUser
	// KindLink is a linked region, which may call only SyncKeys.
	KindLink
)

// Principal is who makes a request.
type Principal struct {
	Kind    Kind
	ARN     string // acs:ram::ACCOUNT:root, acs:ram::ACCOUNT:user/NAME or region/REGION
	Account string
	Owner   fairshare.Owner // the key under which its share of a node's resources is accounted
	Link    string          // the id of a linked region

	// These fields are set only for a user.
	UserID, UserName string
	Policies         []*policy.Policy
	Rates            *storepb.Rates
	IsForeign        bool // the user was created in the partner, so its wildcards reach no local key
	Pairing          *storepb.Pairing
	Takeover         time.Time // when the region last took over from its partner; zero for a local user
	Unavailable      string    // why the region cannot serve the user now, or empty
	accessIndex      uint64    // the state's access index at which these fields were read
}

// IsRoot reports whether the principal may do everything.
func (p *Principal) IsRoot() bool { return p.Kind == KindRoot }

// IsUser reports whether policies decide what the principal may do.
func (p *Principal) IsUser() bool { return p.Kind == KindUser }

// Credential names the secret with which a request is signed.
type Credential struct {
	AccessKeyID  string
	SessionToken string // empty unless the access key is that of a session
}

// Identity is an access key and the principal that it belongs to. It is shared between requests and never modified.
type Identity struct {
	Principal
	AccessKeyID  string
	Secret       crypto.Secret
	Active       bool
	MinSignature protocol.Signature
	Expires      time.Time // zero if the access key does not expire
	Session      *Session  // nil unless the access key is that of a session
	// Person holds the session, or has created the access key with a session. Otherwise it is nil.
	Person *storepb.Person

	// Previous is the identity with the access key's previous secret while a rotation accepts both. Otherwise it is
	// nil.
	Previous *Identity
	trust    *trustIdentity            // if it is set, the identity must not sign requests, and never leaves the package
	macs     [macKinds]sync.Pool       // reusable *MAC values, which save the key setup on each request
	scoped   atomic.Pointer[scopedKey] // the last signing key that ScopedMAC derived
}

// Credential returns what a request sends to claim the identity.
func (id *Identity) Credential() Credential {
	if id.Session == nil {
		return Credential{AccessKeyID: id.AccessKeyID}
	}
	return Credential{id.AccessKeyID, id.Session.Token}
}

// HasGrant reports whether the identity is a session of a user with a grant. An access key has no grants, because a
// policy can allow creating one.
func (id *Identity) HasGrant(g storepb.Grant) bool {
	return id.Session != nil && slices.Contains(id.Session.grants, g)
}

// StoredKeyID returns the id under which the region knows the identity: that of the access key, or of a session's trust.
func (id *Identity) StoredKeyID() string {
	if id.Session == nil {
		return id.AccessKeyID
	}
	return id.Session.TrustID
}

// LinkIdentity returns the identity with which a linked region calls SyncKeys.
func LinkIdentity(region string, secret crypto.Secret) *Identity {
	id := protocol.LinkKeyPrefix + region
	return &Identity{
		Principal:   Principal{Kind: KindLink, ARN: "region/" + region, Owner: fairshare.Owner(id), Link: region},
		AccessKeyID: id, Secret: secret, Active: true, MinSignature: protocol.SignatureV3,
	}
}

// AnonymousIdentity returns the identity of a request without a signature. owner stands for the client's address.
func AnonymousIdentity(owner fairshare.Owner) *Identity {
	return &Identity{Principal: Principal{Kind: KindAnonymous, Owner: owner}}
}

// RootIdentities holds the identities of the root's access keys. It is safe for concurrent use.
type RootIdentities struct {
	byKey atomic.Pointer[map[string]*Identity]
	dummy *Identity
}

// NewRoot returns the identities for the given keys, which must be valid as [RootIdentities.SetRoot] requires.
func NewRoot(account string, keys ...RootKey) (*RootIdentities, error) {
	ids := &RootIdentities{dummy: &Identity{AccessKeyID: "unknown", Secret: make(crypto.Secret, 2*MinSecretBytes)}}
	if err := ids.SetRoot(account, keys...); err != nil {
		return nil, err
	}
	return ids, nil
}

// SetRoot atomically replaces the root's access keys. If two keys have the same id, the second has the previous secret,
// and both secrets are accepted. If any key is invalid, SetRoot reports all problems and changes nothing.
func (ids *RootIdentities) SetRoot(account string, keys ...RootKey) error {
	byKey := make(map[string]*Identity, len(keys))
	var problems []error
	if account == "" {
		problems = append(problems, errors.New("access: the account has no id"))
	}
	for _, k := range keys {
		switch {
		case !protocol.ValidAccessKeyID(k.ID):
			problems = append(problems,
				fmt.Errorf("access: access key id %q: must be 1 to 128 characters from A-Z a-z 0-9 . _ -", k.ID))
		case IsUserKeyID(k.ID):
			problems = append(problems,
				fmt.Errorf("access: access key id %s has the format reserved for users: choose a different id for root", k.ID))
		case CheckSecret(k.Secret) != nil:
			problems = append(problems, fmt.Errorf("access: secret of %s: %w", k.ID, CheckSecret(k.Secret)))
		case byKey[k.ID] != nil && byKey[k.ID].Previous != nil:
			problems = append(problems, fmt.Errorf("access: access key %s is given more than twice", k.ID))
		default:
			id := &Identity{
				AccessKeyID: k.ID, Secret: k.Secret, Active: !k.Inactive, MinSignature: k.MinSignature,
				Principal: Principal{
					Kind: KindRoot, ARN: policy.RootARN(account), Account: account, Owner: fairshare.Owner(k.ID),
				},
			}
			if current := byKey[k.ID]; current != nil {
				current.Previous = id
			} else {
				byKey[k.ID] = id
			}
		}
	}
	if err := errors.Join(problems...); err != nil {
		return err
	}
	ids.byKey.Store(&byKey)
	return nil
}

// Lookup finds the identity of one of the root's access keys, even if the key is inactive.
func (ids *RootIdentities) Lookup(accessKeyID string) (*Identity, bool) {
	id, ok := (*ids.byKey.Load())[accessKeyID]
	return id, ok
}

// IDs returns the ids of the root's access keys, in no particular order.
func (ids *RootIdentities) IDs() []string { return slices.Collect(maps.Keys(*ids.byKey.Load())) }

// Dummy returns an identity that belongs to no caller. A request with an unknown access key is checked against it, so
// that its rejection takes as long as that of a wrong signature.
func (ids *RootIdentities) Dummy() *Identity { return ids.dummy }

// CheckSecret returns an error if secret is too short for an access key. The error never contains the secret.
func CheckSecret(secret crypto.Secret) error {
	if len(secret) < MinSecretBytes {
		return fmt.Errorf("it is shorter than %d bytes", MinSecretBytes)
	}
	return nil
}
