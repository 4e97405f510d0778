package access

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"meridian/cluster/access/oidc"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// ExchangeRequest asks for a session of a user in exchange for a workload's token.
type ExchangeRequest struct {
	User     string
	Issuer   string // a name or an id; empty for any issuer
	Token    *oidc.Token
	Name     string        // of the session, unless the issuer takes that from a claim
	Duration time.Duration // the trust may shorten it
	Now      time.Time
}

// ExchangeDenial is the error of an exchange that is not allowed. Its text is for operators, and not for the caller.
type ExchangeDenial struct {
	Reason error // may match oidc.ErrExpired or oidc.ErrUnknownKey
	// Issuers lists the issuers that would fit the token if they had its key. There
	// can be several, because clusters share one claim iss.
	Issuers []*storepb.Issuer
	// Tried has the reason of each trust of the user. It has a removed trust only if that would admit the token.
	Tried []TriedTrust
	rank  denialRank
}

// TriedTrust says why one trust has not admitted a token.
type TriedTrust struct{ Trust, Issuer, Reason string }

// denialRank says how close a trust came to admitting a token. The closest trust explains the denial.
type denialRank uint8

const (
	otherIssuer denialRank = iota + 1
	otherSubject
	otherClaims
	otherIssuerName
	unknownKey
	invalidToken
	revoked
)

func (d *ExchangeDenial) Error() string { return d.Reason.Error() }
func (d *ExchangeDenial) Unwrap() error { return d.Reason }

// Exchange returns the identity of a new session, or an *ExchangeDenial. If several trusts admit the token, the one with
// the longest sessions counts. The caller must check the identity's field Unavailable.
func (u *Users) Exchange(v *store.View, r *ExchangeRequest) (*Identity, error) {
	user, err := v.User(r.User)
	switch {
	case err != nil:
		return nil, err
	case user == nil:
		return nil, &ExchangeDenial{Reason: fmt.Errorf("there is no user %s", r.User)}
	}
	trusts := user.Trusts()
	slices.SortStableFunc(trusts, func(a, b *storepb.AccessKey) int {
		return cmp.Compare(b.Trust.MaxSessionSeconds, a.Trust.MaxSessionSeconds)
	})
	closest := &ExchangeDenial{Reason: fmt.Errorf("user %s trusts no workload", r.User)}
	lackingKey := map[string]*storepb.Issuer{}
	var tried []TriedTrust
	for _, k := range trusts {
		parent, err := u.findKey(v, k.Id)
		if err != nil {
			return nil, err
		}
		denial := checkExchange(parent, r)
		if denial == nil {
			id, err := admit(v, parent, r)
			var isDenied bool
			denial, isDenied = errors.AsType[*ExchangeDenial](err)
			if !isDenied {
				return id, err
			}
		}
		if !k.Inactive || denial.rank == revoked {
			tried = append(tried, TriedTrust{parent.trust.description, parent.trust.issuer.GetName(), denial.Error()})
		}
		if denial.rank == unknownKey {
			lackingKey[parent.trust.IssuerId] = parent.trust.issuer
		}
		if denial.rank > closest.rank {
			closest = denial
		}
	}
	closest.Issuers = slices.Collect(maps.Values(lackingKey))
	closest.Tried = tried
	return nil, closest
}

// TrustedIssuer returns the issuer of a trust, or nil unless the trust is in force and both are authentic. The result must
// not be modified.
func (u *Users) TrustedIssuer(v *store.View, trustID string) (*storepb.Issuer, error) {
	id, err := u.findKey(v, trustID)
	if id == nil || id.trust == nil || !id.trust.isActive || id.trust.issuer.KeySet.Mac == nil {
		return nil, err
	}
	return id.trust.issuer, nil
}

func deny(rank denialRank, format string, args ...any) *ExchangeDenial {
	return &ExchangeDenial{Reason: fmt.Errorf(format, args...), rank: rank}
}

// checkExchange returns nil if a trust admits the token. It verifies the signature only for a subject and claims
// that the trust covers, so a stranger learns nothing from ErrExpired and ErrUnknownKey.
func checkExchange(parent *Identity, r *ExchangeRequest) *ExchangeDenial {
	t := parent.trust
	token := r.Token
	switch {
	case t.issuer == nil || t.issuer.Removed:
		return deny(otherIssuer, "the issuer of the trust in %s was removed", t.Describe())
	case r.Issuer != "" && r.Issuer != t.issuer.Name && r.Issuer != t.issuer.Id:
		if token.Issuer == t.issuer.Url && workload.Match(t.Subject, token.Subject) {
			return deny(otherIssuerName, "the request names the issuer %s, but the token fits the trust in %s: change or "+
				"unset %s", r.Issuer, t.issuer.Name, protocol.EnvProviderARN)
		}
		return deny(otherIssuer, "the request names the issuer %s, but the user trusts %s", r.Issuer, t.issuer.Name)
	case token.Issuer != t.issuer.Url:
		return deny(otherIssuer, "the token's claim iss is %.200q, but that of the issuer %s is %q",
			token.Issuer, t.issuer.Name, t.issuer.Url)
	case !workload.Match(t.Subject, token.Subject):
		return deny(otherSubject, "the token's subject is %q, but the user trusts %q", token.Subject, t.Subject)
	}
	for _, claim := range t.Claims {
		if err := token.Require(claim); err != nil {
			return deny(otherClaims, "%w", err)
		}
	}
	switch err := token.Verify(t.issuer, r.Now); {
	case errors.Is(err, oidc.ErrUnknownKey):
		return deny(unknownKey, "issuer %s: %w", t.issuer.Name, err)
	case err != nil:
		return deny(invalidToken, "issuer %s: %w", t.issuer.Name, err)
	case !t.isActive:
		return deny(revoked, "the trust in %q was removed", t.Describe())
	case workload.Denies(t.Trust, token.Subject):
		return deny(revoked, "the subject %q was removed from the trust in %q", token.Subject, t.Describe())
	case t.SessionsEndedMs != 0 && token.IssuedAt.UnixMilli() <= t.SessionsEndedMs:
		return deny(revoked, "the user's sessions were ended at %s, and the token was not issued after that: the "+
			"workload needs a new token", time.UnixMilli(t.SessionsEndedMs).UTC().Format(time.RFC3339))
	case !parent.Active:
		return deny(revoked, "user %s is disabled", r.User)
	}
	return nil
}

// admit returns a session for a token that has passed checkExchange. It returns an *ExchangeDenial if the token does
// not name its person, or if that person is locked out.
func admit(v *store.View, parent *Identity, r *ExchangeRequest) (_ *Identity, err error) {
	t := parent.trust
	name := r.Name
	if t.issuer.NameClaim != "" {
		if name, err = r.Token.Name(t.issuer.NameClaim); err != nil {
			return nil, deny(invalidToken, "issuer %s takes the session's name from a claim, but %w", t.issuer.Name, err)
		}
	}
	person := t.holder(r.Token.Subject, name)
	switch isLockedOut, err := v.IsLockedOut(person, r.Token.IssuedAt); {
	case err != nil:
		return nil, err
	case isLockedOut:
		return nil, deny(revoked, "%q (%s) is locked out of issuer %s, or the token is older than a lifted lock-out",
			r.Token.Subject, name, t.issuer.Name)
	}
	if err := checkCharacters(v, t.Trust, person); err != nil {
		return nil, err
	}
	return newSession(parent, r, name)
}

// checkCharacters denies a person whose subject or name no lock-out could have. A trust that has newer characters itself
// still admits such people, and can have them as exceptions.
func checkCharacters(v *store.View, t *storepb.Trust, p *storepb.Person) error {
	if !workload.HasNewerCharacter(p.Subject+p.Name) || workload.HasNewerCharacter(t.Describe()) {
		return nil
	}
	for _, text := range []string{p.Subject, p.Name} {
		stored, err := v.LockOut(workload.LockOutID(p.IssuerId, text))
		if !workload.CanLockOut(text, stored) {
			return cmp.Or[error](err, deny(invalidToken, "the token names %q: %w", text, workload.ErrNewerCharacter))
		}
	}
	return nil
}

func newSession(parent *Identity, r *ExchangeRequest, name string) (*Identity, error) {
	t := parent.trust
	duration := min(r.Duration, time.Duration(t.MaxSessionSeconds)*time.Second)
	s := &storepb.Session{
		TrustId:         parent.AccessKeyID,
		AccessKeyId:     protocol.SessionKeyPrefix + rand.Text(),
		Subject:         r.Token.Subject,
		Name:            name,
		IssuedMs:        max(r.Now.UnixMilli(), t.restored.UnixMilli()), // the restoring host's clock may be ahead
		ExpiresMs:       r.Now.Add(duration).Truncate(time.Second).UnixMilli(),
		SessionsEndedMs: t.SessionsEndedMs,
	}
	token, err := encodeSession(s)
	return newSessionIdentity(parent, token, s), err
}
