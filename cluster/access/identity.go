package access

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/share"
	"meridian/crypto"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// Signature names a scheme by which requests are signed.
type Signature uint8

const (
	// V1 is the older scheme, HMAC over the parameters; the zero value.
	V1 Signature = iota
	// V3 is ACS3-HMAC-SHA256, which signs host and body as well.
	V3
)

// String is the word used in configuration.
func (s Signature) String() string {
	if s == V3 {
		return "v3"
	}
	return "v1"
}

// ParseSignature reads the word used in configuration.
func ParseSignature(word string) (s Signature, ok bool) {
	for _, s := range []Signature{V1, V3} {
		if word == s.String() {
			return s, true
		}
	}
	return 0, false
}

// Key is one access key as it is configured.
type Key struct {
	ID           string        // 1 to 128 of A-Z a-z 0-9 . _ -
	Secret       crypto.Secret // at least MinSecretBytes
	Inactive     bool          // refused, with an answer of its own, once the signature is found right
	MinSignature Signature     // older schemes are refused
}

// MinSecretBytes is the shortest access key secret that is accepted.
const MinSecretBytes = 16

// Identity is who stands behind an access key. It is shared and never modified.
type Identity struct {
	AccessKeyID  string
	Secret       crypto.Secret
	Active       bool
	MinSignature Signature
	Account      string
	Principal    string      // ARN, acs:ram::ACCOUNT:root or acs:ram::ACCOUNT:user/NAME
	Root         bool        // may do everything
	Owner        share.Owner // who its share of a node is counted for

	// Of a user.
	UserID, UserName string
	Ends             time.Time // zero: never
	Policies         []*policy.Policy
	Rates            *storepb.Rates
	index            uint64 // the access index as of which all this holds

	// Before has the secret that the access key had before, as long as that is taken too; else nil.
	Before *Identity
	macs   [macKinds]sync.Pool // keyed hashes whose key is already worked in, one for each request under way
}

// Identities holds those of an account's root. It is safe for concurrent use.
type Identities struct {
	byKey atomic.Pointer[map[string]*Identity]
	dummy *Identity
}

// NewRoot returns them. See SetRoot.
func NewRoot(account string, keys ...Key) (*Identities, error) {
	ids := &Identities{dummy: &Identity{AccessKeyID: "unknown", Secret: make(crypto.Secret, 2*MinSecretBytes)}}
	if err := ids.SetRoot(account, keys...); err != nil {
		return nil, err
	}
	return ids, nil
}

// SetRoot gives the account's root other access keys from now on. Where two have one id, the second is what the first was
// before, and both secrets are taken. Every mistake in the keys is reported, and then nothing changes.
func (ids *Identities) SetRoot(account string, keys ...Key) error {
	byKey := make(map[string]*Identity, len(keys))
	var problems []error
	if account == "" {
		problems = append(problems, errors.New("access: the account has no id"))
	}
	for _, k := range keys {
		switch {
		case !ValidKeyID(k.ID):
			problems = append(problems, fmt.Errorf("access: access key id %q: want 1 to 128 of A-Z a-z 0-9 . _ -", k.ID))
		case IsUserKeyID(k.ID):
			problems = append(problems, fmt.Errorf("access: access key id %s has the form of a user's: give the root another", k.ID))
		case CheckSecret(k.Secret) != nil:
			problems = append(problems, fmt.Errorf("access: secret of %s: %w", k.ID, CheckSecret(k.Secret)))
		case byKey[k.ID] != nil && byKey[k.ID].Before != nil:
			problems = append(problems, fmt.Errorf("access: access key %s is given more than twice", k.ID))
		default:
			id := &Identity{
				AccessKeyID: k.ID, Secret: k.Secret, Active: !k.Inactive, MinSignature: k.MinSignature,
				Account: account, Principal: policy.RootARN(account), Root: true, Owner: share.Owner(k.ID),
			}
			if now := byKey[k.ID]; now != nil {
				now.Before = id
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

// Lookup finds the identity of an access key.
func (ids *Identities) Lookup(accessKeyID string) (*Identity, bool) {
	id, ok := (*ids.byKey.Load())[accessKeyID]
	return id, ok
}

// IDs returns those of the access keys.
func (ids *Identities) IDs() []string { return slices.Collect(maps.Keys(*ids.byKey.Load())) }

// Dummy is an identity that nobody has: a request with an unknown access key is checked against it, so that the refusal
// takes as long as one for a wrong signature.
func (ids *Identities) Dummy() *Identity { return ids.dummy }

// CheckSecret says what is wrong with the secret of an access key. It never repeats it.
func CheckSecret(secret crypto.Secret) error {
	if len(secret) < MinSecretBytes {
		return fmt.Errorf("it is shorter than %d bytes", MinSecretBytes)
	}
	return nil
}

// ValidKeyID reports whether id may name an access key: 1 to 128 of A-Z a-z 0-9 . _ -.
func ValidKeyID(id string) bool {
	for _, c := range []byte(id) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '.', c == '_', c == '-':
		default:
			return false
		}
	}
	return len(id) >= 1 && len(id) <= 128
}
