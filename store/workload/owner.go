package workload

import (
	"errors"
	"slices"
	"strings"

	"meridian/store/storepb"
)

// sharedIssuer describes a service that gives tokens to all its customers under one claim iss.
type sharedIssuer struct {
	// owners are the claims whose whole value identifies a customer, and paths those whose value starts with OWNER/.
	// Both count in a subject of the form CLAIM:VALUE:CLAIM:VALUE too.
	owners, paths []string
	// hasPeople is set if a subject is the id of one account.
	hasPeople bool
	example   string
}

var (
	google = sharedIssuer{owners: []string{"hd"}, hasPeople: true, example: "the claim hd=DOMAIN, or both email=ADDRESS and " +
		"email_verified=true"}
	terraform = sharedIssuer{
		owners: []string{
			"organization", "terraform_organization_id", "terraform_organization_name", "terraform_project_id",
			"terraform_workspace_id", "terraform_full_workspace",
		},
		example: "the subject organization:NAME:*",
	}
)

// sharedIssuers has the known shared issuers by their claim iss.
var sharedIssuers = map[string]sharedIssuer{
	// A stranger's job can call the owner's reusable workflow, and the owner's staff can start a stranger's job. So
	// neither job_workflow_ref nor actor counts.
	"https://token.actions.githubusercontent.com": {
		owners:  []string{"repository_owner", "repository_owner_id", "repository_id", "enterprise", "enterprise_id"},
		paths:   []string{"repo", "repository", "workflow_ref"},
		example: "the subject repo:OWNER/*, or the claim repository_owner_id=ID",
	},
	"https://gitlab.com": {
		owners:  []string{"namespace_id", "namespace_path", "project_id"},
		paths:   []string{"project_path"},
		example: "the subject project_path:GROUP/*, or the claim namespace_id=ID",
	},
	"https://agent.buildkite.com": {
		owners:  []string{"organization", "organization_id", "organization_slug", "pipeline_id", "cluster_id"},
		example: "the subject organization:SLUG:*, or the claim organization_slug=SLUG",
	},
	"https://app.terraform.io":    terraform,
	"https://app.eu.terraform.io": terraform,
	"https://accounts.google.com": google,
	"accounts.google.com":         google,
	// This is the tenant of all personal Microsoft accounts.
	"https://login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad/v2.0": {
		owners: []string{"oid"}, hasPeople: true, example: "one person's subject, or the claim oid=ID",
	},
}

// ownedIssuers are the patterns of the issuers whose claim iss names one customer of a service.
var ownedIssuers = []string{
	"https://api.bitbucket.org/2.0/workspaces/*/pipelines-config/identity/oidc",
	"https://oidc.circleci.com/org/*",
}

// IsShared reports whether anybody is known to be able to get a token with the claim iss.
func IsShared(iss string) bool {
	_, isShared := sharedIssuers[iss]
	return isShared
}

// IsUnsafe reports whether a trust is known to admit strangers.
func IsUnsafe(iss string, t *storepb.Trust) bool { return IsShared(iss) && CheckOwner(iss, t) != nil }

// CheckOwner returns an error if a trust in the tokens with the claim iss may admit strangers. A shared issuer needs
// the owner in the subject or in a claim. Of an unknown issuer, it rejects only a wildcard that precedes the end of the
// likely owner, unless a claim is required too: repo:acme* also matches repo:acme-evil/app.
func CheckOwner(iss string, t *storepb.Trust) error {
	if shared, isShared := sharedIssuers[iss]; isShared {
		if shared.namesOwner(t) {
			return nil
		}
		return errors.New("it would admit strangers, because anybody can get a token from this issuer: name the " +
			"owner, as in " + shared.example)
	}
	isOwned := slices.ContainsFunc(ownedIssuers, func(pattern string) bool { return Match(pattern, iss) })
	start, _, hasWildcard := strings.Cut(t.Subject, "*")
	if hasWildcard && !isOwned && len(t.Claims) == 0 && !hasLikelyOwner(start) {
		return errors.New("it would admit strangers if the issuer serves any: require a claim, or start the subject " +
			"with the whole owner or namespace, as in project_path:GROUP/* or system:serviceaccount:NAMESPACE:*")
	}
	return nil
}

func (s sharedIssuer) namesOwner(t *storepb.Trust) bool {
	hasVerifiedEmail := slices.Contains(t.Claims, "email_verified=true")
	for _, claim := range t.Claims {
		name, value, _ := strings.Cut(claim, "=")
		if s.isOwner(name, value, true) || s.hasPeople && name == "email" && hasVerifiedEmail {
			return true
		}
	}
	start, _, hasWildcard := strings.Cut(t.Subject, "*")
	if s.hasPeople {
		return !hasWildcard
	}
	parts := strings.Split(start, ":")
	for i := 0; i+1 < len(parts); i += 2 {
		isWhole := !hasWildcard || i+2 < len(parts)
		if s.isOwner(parts[i], parts[i+1], isWhole) {
			return true
		}
	}
	return false
}

// isOwner reports whether the value of a claim identifies a customer. Unless isWhole is set, any text may follow it.
func (s sharedIssuer) isOwner(claim, value string, isWhole bool) bool {
	return slices.Contains(s.owners, claim) && isWhole && value != "" ||
		slices.Contains(s.paths, claim) && strings.Index(value, "/") > 0
}

// hasLikelyOwner reports whether the start of a subject has all its parts up to the owner, each with its separator. The
// owner is the second part, as in repo:OWNER/. In system:serviceaccount:NAMESPACE: and https://HOST/OWNER/ it is the
// third.
func hasLikelyOwner(start string) bool {
	const separators = ":/"
	complete := start[:strings.LastIndexAny(start, separators)+1]
	parts := strings.FieldsFunc(complete, func(r rune) bool { return strings.ContainsRune(separators, r) })
	if len(parts) > 0 && slices.Contains([]string{"system", "http", "https"}, parts[0]) {
		return len(parts) >= 3
	}
	return len(parts) >= 2
}
