package region

import (
	"context"
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// warnOfDefaultKey warns of each user of a region whose policies name that region's default key, or whom its key policy
// names. It skips keys and users that stay in the region. In an existing pair, it takes another alias of the key as the
// sign that the warning has been followed.
func (p *pairSession) warnOfDefaultKey(ctx context.Context, s *cli.Session, leftOut kms.LeftOut) error {
	if s.Explain {
		return nil
	}
	k, err := s.Describe(ctx, protocol.FirstAlias)
	if kms.HasErrorCode(err, protocol.CodeForbiddenAliasNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	k.Aliases, err = s.KeyAliases(ctx, k.ID)
	namesKey := func(ref string) bool { return ref == k.ID || slices.Contains(k.Aliases, ref) }
	isLocal := k.Pairing.IsLocal() || slices.ContainsFunc(leftOut.Keys, namesKey)
	if err != nil || isLocal || p.ArePaired() && len(k.Aliases) > 1 {
		return err
	}
	use, err := s.DescribeKeyUse(ctx, k, true)
	if err != nil {
		return err
	}
	users, err := s.DescribeAllUsers(ctx)
	isForKey := func(policy kms.PolicyRef) bool { return slices.Contains(use.Policies, policy.Name) }
	for _, u := range users {
		hasPermission := slices.ContainsFunc(u.Policies, isForKey) || slices.Contains(use.KeyPolicyUsers, u.Name)
		if hasPermission && !u.Pairing.IsLocal() && !slices.Contains(leftOut.Users, u.Name) {
			p.here.WarnAlways("%s", cli.DefaultKeyWarning(u.Name, k))
		}
	}
	return err
}
