package access

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/fairshare"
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

// Identity is an access key and the principal that it belongs to. It is shared between requests and never modified.
type Identity struct {
	AccessKeyID  string
	Secret       crypto.Secret
	Active       bool
	MinSignature protocol.Signature
	Account      string
	Principal    string          // ARN, acs:ram::ACCOUNT:root or acs:ram::ACCOUNT:user/NAME
	Root         bool            // may do everything
	Owner        fairshare.Owner // the key under which its share of a node's resources is accounted

	// Link is set only for a linked region, to its id. Such an identity may call only SyncKeys.
	Link string

	// These fields are set only for a user.
	UserID, UserName string
	Expires          time.Time // zero if the access key does not expire
	Policies         []*policy.Policy
	Rates            *storepb.Rates
	IsForeign        bool   // the user was created in the partner, so its wildcards reach no local key
	Unavailable      string // why the region cannot serve the user now, or empty
	accessIndex      uint64 // the state's access index at which the identity was built

	// Previous is the identity with the access key's previous secret while a rotation accepts both. Otherwise it is
	// nil.
	Previous *Identity
	macs     [macKinds]sync.Pool       // reusable *MAC values, which save the key setup on each request
	scoped   atomic.Pointer[scopedKey] // the last signing key that ScopedMAC derived
}

// LinkIdentity returns the identity with which a linked region calls SyncKeys.
func LinkIdentity(region string, secret crypto.Secret) *Identity {
	id := protocol.LinkKeyPrefix + region
	return &Identity{
		AccessKeyID: id, Secret: secret, Active: true, MinSignature: protocol.SignatureV3,
		Principal: "region/" + region, Owner: fairshare.Owner(id), Link: region,
	}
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
				Account: account, Principal: policy.RootARN(account), Root: true, Owner: fairshare.Owner(k.ID),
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
