package login

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/signin"
	"meridian/cmd/meridian/internal/target"
)

func addRegionFlag(c *cobra.Command, region *string) {
	c.Flags().StringVar(region, "region", "",
		"`ID` of the region, which selects its login (MERIDIAN_REGION; default: MERIDIAN_LOGIN, the login for "+
			"MERIDIAN_ENDPOINT, or the latest)")
}

func regionOrDefault(flag string) string { return cmp.Or(flag, target.Getenv(target.RegionVariable)) }

// pickLogin returns the selected login, which may be logged out, or nil if there is no login at all.
func pickLogin(all []*signin.Login, region string) (*signin.Login, error) {
	l, err := target.PickLogin(all, region)
	switch {
	case err != nil, len(all) == 0:
		return nil, err
	case l == nil:
		return nil, clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"no login has a region %q; available logins: %s. To add one, run meridian login SETTINGS",
			region, target.LoginNames(all)))
	}
	return l, checkRegion(&l.Settings, region)
}

// checkRegion returns an error if a region is named, and the settings lack it.
func checkRegion(s *signin.Settings, region string) error {
	switch {
	case region == "", s.HasRegion(region):
		return nil
	case region == target.Getenv(target.RegionVariable):
		return clierr.Wrap(target.ErrLoginLacksRegion(s, region), "%s: ", target.RegionVariable)
	}
	return target.ErrLoginLacksRegion(s, region)
}
