package workload

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/store/storepb"
)

// Limits of the claims that a trust requires.
const (
	// MaxClaims limits their number.
	MaxClaims = 10
	// MaxClaimsBytes limits their total length, with names and values.
	MaxClaimsBytes = 1024
)

// AnySubject is the subject of a trust that only requires claims.
const AnySubject = "*"

// SubjectClaim starts the entry for the subject in a list of claims.
const SubjectClaim = "sub="

// Parse returns a trust, without its issuer, for a list of claims of the form NAME=VALUE. The claim sub becomes the
// trust's subject, which is otherwise AnySubject.
func Parse(claims []string) (*storepb.Trust, error) {
	if len(claims) == 0 {
		return nil, errors.New("a trust needs a subject or a claim")
	}
	t := &storepb.Trust{Subject: AnySubject}
	hasSubject := false
	for _, claim := range slices.Compact(slices.Sorted(slices.Values(claims))) {
		subject, isSubject := strings.CutPrefix(claim, SubjectClaim)
		switch {
		case !isSubject:
			t.Claims = append(t.Claims, claim)
		case hasSubject:
			return nil, errors.New("a trust has only one subject")
		default:
			t.Subject = subject
			hasSubject = true
		}
	}
	if err := CheckSyntax(t.Subject); err != nil {
		return nil, fmt.Errorf("the subject is invalid: %w", err)
	}
	return t, checkClaims(t.Claims)
}

// checkClaims returns an error unless claims can be those of a stored trust.
func checkClaims(claims []string) error {
	if len(claims) > MaxClaims || len(strings.Join(claims, "")) > MaxClaimsBytes {
		return fmt.Errorf("a trust can require at most %d claims, of %d bytes in total", MaxClaims, MaxClaimsBytes)
	}
	for i, claim := range claims {
		name, value, _ := strings.Cut(claim, "=")
		switch {
		case CheckClaimName(name) != nil || value == "":
			return fmt.Errorf("the claim %q must have the form NAME=VALUE, such as groups=kms-admins", claim)
		case strings.TrimSpace(value) != value || !isPrintable(value):
			return fmt.Errorf("the value in %q has surrounding white space, or a character that is not printable", claim)
		case strings.HasPrefix(claim, SubjectClaim) || i > 0 && claims[i-1] >= claim:
			return errors.New("the claims are not in their canonical form")
		}
	}
	return nil
}

// MaxClaimNameBytes limits the name of a claim, which may be a URL.
const MaxClaimNameBytes = 200

// CheckClaimName returns an error unless text can be the name of a claim.
func CheckClaimName(text string) error {
	if text == "" || len(text) > MaxClaimNameBytes || strings.ContainsAny(text, " =") || !isPrintable(text) {
		return fmt.Errorf("it must have 1 to %d bytes of printable text, without spaces and =", MaxClaimNameBytes)
	}
	return nil
}
