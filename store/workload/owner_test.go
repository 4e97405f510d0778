package workload

import (
	"slices"
	"strings"
	"testing"

	"meridian/store/storepb"
)

// parse returns a trust rule that requires the given claims of an OIDC token. The claims are separated by spaces.
func parse(t *testing.T, claims string) *storepb.Trust {
	t.Helper()
	parsed, err := Parse(strings.Fields(claims))
	if err != nil {
		t.Fatalf("%q: %v", claims, err)
	}
	return parsed
}

// A trust rule lists the claims that an OIDC token must have. Anyone can get a token from a public issuer such as
// GitHub, so CheckOwner accepts a rule only if it is limited to one owner, such as an organization.
//
// For an issuer that is known to be public, IsUnsafe is true exactly if CheckOwner rejects the rule. For an unknown
// issuer, CheckOwner still rejects subjects that match too much, but IsUnsafe is always false.
func TestCheckOwner(t *testing.T) {
	for iss, cases := range map[string]struct{ accepted, rejected []string }{
		"https://token.actions.githubusercontent.com": {
			accepted: []string{
				"sub=repo:acme/*", "sub=repo:acme@123/*:ref:refs/heads/main", "sub=repo:acme/app:pull_request",
				"sub=environment:production:repository_owner:acme", "sub=repository_owner_id:42:*",
				"repository_owner_id=42", "sub=environment:prod repository=acme/app",
			},
			rejected: []string{
				"sub=*", "sub=repo:acme*", "sub=repo:/*", "sub=repo:*/app:ref:main", "sub=repository_owner:acme*",
				"sub=repository_owner:*", "sub=environment:prod", "sub=repo_property_workspace_id:ws-1",
				"sub=runner_environment:self-hosted:*", "sub=ref_protected:true:*", "sub=base_ref:main",
				"sub=job_workflow_ref:acme/flows/*", "sub=environment:repository_owner:acme",
				"sub=environment:*:repository_owner:acme", "environment=prod", "actor=ada", "aud=meridian", "repository=acme",
			},
		},
		"https://gitlab.com": {
			accepted: []string{"sub=project_path:acme/*:ref_type:branch:ref:main", "namespace_id=7"},
			rejected: []string{"sub=project_path:acme*/app", "ref=main", "sub=repo:acme/*"},
		},
		"https://app.terraform.io": {accepted: []string{"sub=organization:acme:*"}, rejected: []string{"sub=organization:acme*"}},
		"https://accounts.google.com": {
			accepted: []string{"hd=example.com", "email=ada@example.com email_verified=true", "sub=1093"},
			rejected: []string{"email=ada@example.com", "email_verified=true", "sub=1*", "name=Ada"},
		},
		"https://api.bitbucket.org/2.0/workspaces/acme/pipelines-config/identity/oidc": {
			accepted: []string{"sub={11111111-2222-4333-8444-555555555555}:*", "sub=*"},
		},
		"https://unknown.example": {
			accepted: []string{
				"sub=system:serviceaccount:shop:orders", "sub=system:serviceaccount:shop:*", "sub=repo:acme/*",
				"sub=https://ci.example/acme/*", "sub=spiffe://example.org/*", "groups=admins",
			},
			rejected: []string{
				"sub=*", "sub=**", "sub=*:orders", "sub=orders*", "sub=system:serviceaccount:*", "sub=system:serviceaccount::*",
				"sub=system:serviceaccount:shop*", "sub=repo:acme*", "sub=https://ci.example/*",
			},
		},
	} {
		for _, claims := range slices.Concat(cases.accepted, cases.rejected) {
			isRejected := slices.Contains(cases.rejected, claims)
			if err := CheckOwner(iss, parse(t, claims)); (err != nil) != isRejected {
				t.Errorf("%s, %s: the error is %v, but rejected should be %t", iss, claims, err, isRejected)
			}
			if got := IsUnsafe(iss, parse(t, claims)); got != (isRejected && iss != "https://unknown.example") {
				t.Errorf("%s, %s: IsUnsafe = %t, want %t", iss, claims, got, !got)
			}
		}
	}
}
