package oidc

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"meridian/store/storepb"
	"meridian/store/workload"
)

const (
	// MaxTokenBytes limits a token, as the vendors' token services do.
	MaxTokenBytes = 20_000
	// ClockSkew is how far an issuer's clock may differ from a node's.
	ClockSkew = time.Minute
)

var (
	// ErrUnknownKey matches the error for a token that no key of its issuer verifies. The token is forged, or has a new
	// key: key ids are optional, and some issuers reuse them.
	ErrUnknownKey = errors.New("the token's key is unknown")
	// ErrExpired matches the error for a token that is authentic, but has expired.
	ErrExpired = errors.New("the token has expired")
)

// Token is a well-formed token. Its fields are only claims until Verify has succeeded.
type Token struct {
	Issuer, Subject string
	IssuedAt        time.Time // zero if the token does not say

	claims jwt.Claims
	all    map[string]json.RawMessage
	signed *jwt.JSONWebToken
}

// ParseToken parses a token, which may be surrounded by white space. Its errors never quote the token.
func ParseToken(text string) (*Token, error) {
	text = strings.TrimSpace(text)
	if len(text) > MaxTokenBytes {
		return nil, fmt.Errorf("it is longer than %d bytes", MaxTokenBytes)
	}
	signed, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.RS256, jose.ES256})
	if errors.As(err, new(*jose.ErrUnexpectedSignatureAlgorithm)) {
		return nil, errors.New("it is not signed with RS256 or ES256")
	}
	t := &Token{signed: signed}
	if err != nil || signed.UnsafeClaimsWithoutVerification(&t.claims, &t.all) != nil {
		return nil, errors.New("it is not a JSON Web Token")
	}
	if t.claims.Expiry == nil {
		return nil, errors.New("it has no claim exp, so it would never expire")
	}
	if err := workload.CheckSubject(t.claims.Subject); err != nil {
		return nil, fmt.Errorf("its claim sub is invalid: %w", err)
	}
	t.Issuer = t.claims.Issuer
	t.Subject = t.claims.Subject
	t.IssuedAt = t.claims.IssuedAt.Time()
	return t, nil
}

// Verify checks that an issuer has signed the token for one of its audiences, and that the token is valid now.
func (t *Token) Verify(issuer *storepb.Issuer, now time.Time) error {
	if t.Issuer != issuer.Url {
		return fmt.Errorf("the token's issuer is %.200q", t.Issuer)
	}
	if err := t.verifySignature(issuer.KeySet.GetKeys()); err != nil {
		return err
	}
	if !slices.ContainsFunc(issuer.Audiences, t.claims.Audience.Contains) {
		return fmt.Errorf("the token's audience is %.200q, but the issuer accepts only %q",
			strings.Join(t.claims.Audience, ","), issuer.Audiences)
	}
	switch err := t.claims.ValidateWithLeeway(jwt.Expected{Time: now}, ClockSkew); {
	case errors.Is(err, jwt.ErrExpired):
		return fmt.Errorf("%w, at %s", ErrExpired, t.claims.Expiry.Time().UTC().Format(time.RFC3339))
	case err != nil:
		return errors.New("the token is not valid yet: compare the clocks of the issuer and the node")
	}
	return nil
}

// verifySignature tries the keys that have the token's key id, or all keys if the token has none.
func (t *Token) verifySignature(keys []*storepb.IssuerKey) error {
	id := t.signed.Headers[0].KeyID
	failure := fmt.Errorf("%w: the issuer has no key with the id %.100q", ErrUnknownKey, id)
	for _, k := range keys {
		if id != "" && k.Id != "" && k.Id != id {
			continue
		}
		if public, err := x509.ParsePKIXPublicKey(k.Public); err == nil && t.signed.Claims(public) == nil {
			return nil
		}
		failure = fmt.Errorf("%w: its signature matches none of the issuer's keys", ErrUnknownKey)
	}
	return failure
}
