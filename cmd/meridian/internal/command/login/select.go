package login

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/signin"
)

func addRegionFlag(c *cobra.Command, region *string) {
	c.Flags().StringVar(region, "region", "",
		"`ID` of the region, which selects its login (MERIDIAN_REGION; default: MERIDIAN_LOGIN, the login for "+
			"MERIDIAN_ENDPOINT, or the latest)")
}

func regionOrDefault(flag string) string { return cmp.Or(flag, cli.Getenv(cli.RegionVariable)) }

// pickLogin returns the selected login, which may be logged out, or nil if there is no login at all.
func pickLogin(all []*signin.Login, region string) (*signin.Login, error) {
	l, err := cli.PickLogin(all, region)
	switch {
	case err != nil, len(all) == 0:
		return nil, err
	case l == nil:
		return nil, clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"no login has a region %q; available logins: %s. To add one, run meridian login SETTINGS",
			region, cli.LoginNames(all)))
	}
	return l, checkRegion(&l.Settings, region)
}

// checkRegion returns an error if a region is named, and the settings lack it.
func checkRegion(s *signin.Settings, region string) error {
	switch {
	case region == "", s.HasRegion(region):
		return nil
	case region == cli.Getenv(cli.RegionVariable):
		return clierr.Wrap(cli.ErrLoginLacksRegion(s, region), "%s: ", cli.RegionVariable)
	}
	return cli.ErrLoginLacksRegion(s, region)
}
