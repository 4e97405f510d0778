package console

import (
	"context"
	"slices"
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
	Custom result[policyList]
	System result[kms.PolicyPage]
}

// policyList is a page of custom policies, or the policies of a user.
type policyList struct {
	Policies  []listedPolicy
	Next      string // the first name of the next page
	Unchecked string // why the findings may be incomplete
}

func (list policyList) pairings() (all []*kms.Pairing) {
	for _, p := range list.Policies {
		all = append(all, p.Pairing)
	}
	return all
}

type listedPolicy struct {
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
		func() { page.Users = newResult(fetchUsers(ctx, s, f.Param("user"))) },
		func() { page.Custom = newResult(fetchCustomPolicies(ctx, s, f.Param("policy"))) },
		func() {
			page.System = newResult(s.ListPolicyPage(ctx, firstSystemPolicy, maxSystemPolicies))
		},
	)
	pairings := page.Custom.Value.pairings()
	for _, u := range page.Users.Value.Users {
		pairings = append(pairings, u.Pairing)
	}
	f.loadPairStatus(ctx, pairings...)
	f.correctHomes(pairings...)
	return page
}

// fetchUsers fetches a page of users, from the first whose name starts with prefix. It ignores case unless a name
// matches exactly, and returns an empty page if none matches.
func fetchUsers(ctx context.Context, s *cli.Session, prefix string) (kms.UserPage, error) {
	page, err := s.DescribeUsers(ctx, prefix, usersPerPage)
	if err != nil || prefix == "" || len(page.Users) > 0 && strings.HasPrefix(page.Users[0].Name, prefix) {
		return page, err
	}
	all, err := s.DescribeAllUsers(ctx)
	at := slices.IndexFunc(all, func(u kms.UserAccess) bool { return hasPrefixFold(u.Name, prefix) })
	if err != nil || at < 0 {
		return kms.UserPage{}, err
	}
	return s.DescribeUsers(ctx, all[at].Name, usersPerPage)
}

// listCustomPolicies is like fetchUsers for custom policies.
func listCustomPolicies(ctx context.Context, s *cli.Session, prefix string) (kms.PolicyPage, error) {
	page, err := s.ListPolicyPage(ctx, kms.CustomPolicy(prefix), policiesPerPage)
	if err != nil || prefix == "" || len(page.Policies) > 0 && strings.HasPrefix(page.Policies[0].Name, prefix) {
		return page, err
	}
	all, err := kms.Collect(s.ListCustomPolicies(ctx))
	at := slices.IndexFunc(all, func(p kms.PolicySummary) bool { return hasPrefixFold(p.Name, prefix) })
	if err != nil || at < 0 {
		return kms.PolicyPage{}, err
	}
	return s.ListPolicyPage(ctx, all[at].PolicyRef, policiesPerPage)
}

func hasPrefixFold(name, prefix string) bool {
	return strings.HasPrefix(strings.ToLower(name), strings.ToLower(prefix))
}

// auditCallers returns the value with which an audit search finds a user's calls. It includes the access keys, because
// the record of a call that fails authentication names no user.
func auditCallers(u kms.UserAccess) string {
	callers := []string{"user/" + u.Name}
	for _, k := range u.AccessKeys {
		callers = append(callers, k.ID)
	}
	return strings.Join(callers, ",")
}

// fetchCustomPolicies fetches and lints one page of policies, starting at the name from.
func fetchCustomPolicies(ctx context.Context, s *cli.Session, from string) (policyList, error) {
	listed, err := listCustomPolicies(ctx, s, from)
	if err != nil {
		return policyList{}, err
	}
	var refs []kms.PolicyRef
	for _, p := range listed.Policies {
		refs = append(refs, p.PolicyRef)
	}
	list := fetchPolicies(ctx, s, refs)
	list.Next = listed.Next
	for i, p := range listed.Policies {
		list.Policies[i].PolicySummary = p // known even if the caller may not read the document
	}
	return list, nil
}

// fetchPolicies fetches the documents of policies, and lints the custom ones.
func fetchPolicies(ctx context.Context, s *cli.Session, refs []kms.PolicyRef) (list policyList) {
	var documents []kms.PolicyDocument
	for _, ref := range refs {
		summary, version, err := s.GetPolicy(ctx, ref)
		summary.PolicyRef = ref
		linted := newResult(lintedPolicy{Document: version.Document}, err)
		list.Policies = append(list.Policies, listedPolicy{summary, linted})
		if err == nil && ref.Type == kms.PolicyTypeCustom {
			documents = append(documents, kms.PolicyDocument{Name: ref.Name, Text: version.Document})
		}
	}
	var findings []cli.PolicyFinding
	findings, list.Unchecked = lint(ctx, s, documents...)
	for i := range list.Policies {
		p := &list.Policies[i]
		for _, finding := range findings {
			if kms.CustomPolicy(finding.Policy) == p.PolicyRef {
				p.Linted.Value.Findings = append(p.Linted.Value.Findings, finding)
			}
		}
	}
	return list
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
