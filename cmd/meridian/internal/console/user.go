package console

import (
	"context"
	"fmt"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// userPage is the body of the page of one user.
type userPage struct {
	User     kms.UserAccess
	Policies policyList
	Trusts   result[[]kms.UserTrust]
}

func loadUser(ctx context.Context, f *frame) (page userPage) {
	var err error
	page.User, err = fetchUser(ctx, f.session, f.Param("name"))
	if err != nil {
		f.fail(err)
		return page
	}
	f.Title = page.User.Name
	concurrently(
		func() { page.Policies = fetchPolicies(ctx, f.session, page.User.Policies) },
		func() { page.Trusts = newResult(f.session.UserTrusts(ctx, page.User.Name)) },
		func() { f.loadPairStatus(ctx, page.User.Pairing) },
	)
	f.correctHomes(append(page.Policies.pairings(), page.User.Pairing)...)
	f.counterparts[f.Region.ID] = f.Changed()
	if pair := f.PairStatus.Value; pair != nil {
		f.counterparts[pair.Partner] = f.Changed("region", pair.Partner)
	}
	return page
}

func fetchUser(ctx context.Context, s *cli.Session, name string) (kms.UserAccess, error) {
	if name == "" {
		return kms.UserAccess{}, clierr.UsageError("the address names no user")
	}
	found, err := s.DescribeUsers(ctx, name, 1)
	if err != nil {
		return kms.UserAccess{}, err
	}
	if len(found.Users) == 0 || found.Users[0].Name != name { // The list starts at the next name.
		return kms.UserAccess{}, clierr.Fail(clierr.ExitNotFound, fmt.Errorf("this region has no user %q", name))
	}
	return found.Users[0], nil
}
