package console

import (
	"context"
	"strings"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

const (
	usersPerPage      = 25
	policiesPerPage   = 10
	maxSystemPolicies = 100
	// maxLintLookups limits the requests that check whether the keys and users in a page's policies exist.
	maxLintLookups = 40
)

// usersPage is the body of the page of users and policies.
type usersPage struct {
	Users  result[kms.UserPage]
	Custom result[customPolicies]
	System result[kms.PolicyPage]
}

// customPolicies is one page of custom policies.
type customPolicies struct {
	Policies  []customPolicy
	Next      string // the first name of the next page
	Unchecked string // why the findings may be incomplete
}

type customPolicy struct {
	kms.PolicySummary
	Linted result[lintedPolicy]
}

// lintedPolicy is a policy document with the linter's findings.
type lintedPolicy struct {
	Document  string
	Findings  []cli.PolicyFinding
	Unchecked string // why the findings may be incomplete
}

func loadUsers(ctx context.Context, f *frame) (page usersPage) {
	s := f.session
	firstSystemPolicy := kms.PolicyRef{Type: kms.PolicyTypeSystem}
	concurrently(
		func() { page.Users = newResult(s.DescribeUsers(ctx, f.Param("user"), usersPerPage)) },
		func() { page.Custom = newResult(fetchCustomPolicies(ctx, s, f.Param("policy"))) },
		func() {
			page.System = newResult(s.ListPolicyPage(ctx, firstSystemPolicy, maxSystemPolicies))
		},
	)
	return page
}

// Callers returns the value with which an audit search finds a user's calls. It includes the access keys, because the
// record of a call that fails authentication names no user.
func (usersPage) Callers(u kms.UserAccess) string {
	callers := []string{"user/" + u.Name}
	for _, k := range u.AccessKeys {
		callers = append(callers, k.ID)
	}
	return strings.Join(callers, ",")
}

// fetchCustomPolicies fetches and lints one page of policies, starting at the name from.
func fetchCustomPolicies(ctx context.Context, s *cli.Session, from string) (customPolicies, error) {
	listed, err := s.ListPolicyPage(ctx, kms.CustomPolicy(from), policiesPerPage)
	if err != nil {
		return customPolicies{}, err
	}
	page := customPolicies{Next: listed.Next}
	var documents []kms.PolicyDocument
	for _, p := range listed.Policies {
		_, version, err := s.GetPolicy(ctx, p.PolicyRef)
		page.Policies = append(page.Policies, customPolicy{p, newResult(lintedPolicy{Document: version.Document}, err)})
		if err == nil {
			documents = append(documents, kms.PolicyDocument{Name: p.Name, Text: version.Document})
		}
	}
	var findings []cli.PolicyFinding
	findings, page.Unchecked = lint(ctx, s, documents...)
	for i := range page.Policies {
		p := &page.Policies[i]
		for _, finding := range findings {
			if finding.Policy == p.Name {
				p.Linted.Value.Findings = append(p.Linted.Value.Findings, finding)
			}
		}
	}
	return page, nil
}

// lint returns the linter's findings, and the reason if they may be incomplete.
func lint(
	ctx context.Context, s *cli.Session, documents ...kms.PolicyDocument,
) (findings []cli.PolicyFinding, unchecked string) {
	findings, err := s.LintWithin(ctx, documents, maxLintLookups)
	if err != nil {
		unchecked = newFailure(err).Text
	}
	return findings, unchecked
}
