package access

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"hash/maphash"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// A session token is sessionTokenPrefix, which has the version of the format, and a storepb.Session in Base64.
const (
	sessionTokenPrefix = "mses1."
	// MaxSessionTokenBytes is more than the token of any session needs.
	MaxSessionTokenBytes = 1024
)

// ErrMalformedSession is the error for a session token that no region has issued for the access key id.
var ErrMalformedSession = errors.New("access: the session token is malformed")

// Session describes the workload or person behind an Identity.
type Session struct {
	Token                 string
	TrustID               string
	Issuer, Subject, Name string
	IsRevoked             bool
	grants                []storepb.Grant
}

// trustIdentity is what the identity of a trust has beyond that of an access key.
type trustIdentity struct {
	*storepb.Trust
	issuer      *storepb.Issuer // nil if it has not arrived from the partner
	isActive    bool
	restored    time.Time       // of the region
	grants      []storepb.Grant // of the user
	description string          // shared by the denials that a node remembers
}

// holder returns the person behind a session of the trust. The session's name counts only if a claim has set it.
func (t *trustIdentity) holder(subject, name string) *storepb.Person {
	if t.issuer.GetNameClaim() == "" {
		name = ""
	}
	return &storepb.Person{IssuerId: t.IssuerId, Subject: subject, Name: name}
}

// NewTrustSecret generates the id and the secret of a trust. The secret ends with a digest of whom the trust admits. So an
// attacker who can write records, but lacks the keyring, can neither redirect a trust nor turn an access key into one.
func NewTrustSecret(t *storepb.Trust) (id string, secret crypto.Secret) {
	id, random := NewAccessKey()
	defer random.Wipe()
	return id, slices.Concat(random, trustDigest(t))
}

func trustDigest(t *storepb.Trust) []byte {
	lines := append([]string{t.IssuerId + " " + t.Subject}, t.Claims...) // an id has no space, and no part a line break
	digest := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return digest[:]
}

func encodeSession(s *storepb.Session) (string, error) {
	encoded, err := proto.Marshal(s)
	return sessionTokenPrefix + base64.RawURLEncoding.EncodeToString(encoded), err
}

// parseSession returns the unverified content of a session token.
func parseSession(c Credential) (*storepb.Session, error) {
	text, ok := strings.CutPrefix(c.SessionToken, sessionTokenPrefix)
	if !ok || len(c.SessionToken) > MaxSessionTokenBytes {
		return nil, ErrMalformedSession
	}
	s := new(storepb.Session)
	encoded, err := base64.RawURLEncoding.DecodeString(text)
	// A later build may add a field that restricts the session.
	if err != nil || proto.Unmarshal(encoded, s) != nil || len(s.ProtoReflect().GetUnknown()) > 0 ||
		s.AccessKeyId != c.AccessKeyID || !IsSessionKeyID(s.AccessKeyId) || !IsUserKeyID(s.TrustId) || s.ExpiresMs <= 0 {
		return nil, ErrMalformedSession
	}
	return s, nil
}

// IsSessionKeyID reports whether id has the form of a session's access key id.
func IsSessionKeyID(id string) bool {
	return strings.HasPrefix(id, protocol.SessionKeyPrefix) && protocol.ValidAccessKeyID(id)
}

// newSessionIdentity returns the identity of a session of a trust. The session may be revoked or expired.
func newSessionIdentity(parent *Identity, token string, s *storepb.Session) *Identity {
	t := parent.trust
	mac := parent.MAC(V3SHA256)
	defer mac.Release()
	mac.Write([]byte(token))
	id := &Identity{
		AccessKeyID: s.AccessKeyId,
		Secret:      crypto.Secret(base64.RawURLEncoding.AppendEncode(nil, mac.Sum(nil))),
		Active:      parent.Active,
		Expires:     time.UnixMilli(s.ExpiresMs),
		Principal:   parent.Principal,
		Person:      t.holder(s.Subject, s.Name),
		Session: &Session{
			Token:   strings.Clone(token),
			TrustID: s.TrustId,
			Issuer:  t.issuer.GetName(),
			Subject: s.Subject,
			Name:    s.Name,
			grants:  t.grants,
		},
	}
	id.Session.IsRevoked = !t.isActive || !workload.Admits(t.Trust, s.Subject) || s.SessionsEndedMs < t.SessionsEndedMs ||
		time.UnixMilli(s.IssuedMs).Before(t.restored)
	return id
}

// sessionCacheSlots bounds the memory of sessions, at 1 to 3 KiB each. A session that is not cached costs about ten
// microseconds more.
const sessionCacheSlots = 32768

// sessionCache is a direct-mapped cache of the identities of sessions, by access key id.
type sessionCache struct {
	seed  maphash.Seed
	slots [sessionCacheSlots]atomic.Pointer[Identity]
}

func (m *sessionCache) slot(accessKeyID string) *atomic.Pointer[Identity] {
	return &m.slots[maphash.String(m.seed, accessKeyID)%sessionCacheSlots]
}

// get returns the identity of a session as of an access index, or nil.
func (m *sessionCache) get(c Credential, accessIndex uint64) *Identity {
	id := m.slot(c.AccessKeyID).Load()
	if id == nil || id.accessIndex != accessIndex || id.Credential() != c {
		return nil
	}
	return id
}
