package user

import (
	"context"
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// warnOfDefaultKeys warns if a paired user gets the default key of either region, unless --key has named it by another
// alias, which works in both. A failed lookup becomes a warning too, because the permission itself is valid.
func (g *grantFlags) warnOfDefaultKeys(ctx context.Context, s *cli.Session, user string) {
	for ref, k := range g.resolved {
		name := protocol.WithoutRegion(ref)
		if !k.Pairing.IsPaired() || kms.IsAliasRef(name) && name != protocol.FirstAlias {
			continue
		}
		partner, err := s.PartnerWithDefaultKey(ctx, k)
		if err == nil {
			k.Aliases, err = s.KeyAliases(ctx, k.ID)
		}
		if name == protocol.FirstAlias || partner != "" || slices.Contains(k.Aliases, protocol.FirstAlias) {
			s.WarnAlways("%s", cli.DefaultKeyWarning(user, k))
		} else if err != nil {
			s.WarnAlways("could not check whether key %s is %s in either region: %v", k.ID, protocol.FirstAlias, err)
		}
	}
}
