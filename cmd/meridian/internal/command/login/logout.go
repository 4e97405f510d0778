package login

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/target"
)

// logoutResult is the result of `meridian logout`.
type logoutResult struct {
	WasLoggedIn bool   `json:"was_logged_in"`
	Login       string `json:"login,omitempty"`
}

// NewLogoutCommand returns `meridian logout`.
func NewLogoutCommand() *cobra.Command {
	var o cliout.PrinterFlags
	var region string
	var forget bool
	c := &cobra.Command{
		Use:   "logout",
		Short: "Delete the session of your login",
		Long: `Deletes your session from this machine, and sends no request. A copy, such as
one from "meridian credentials", works until the session ends. To end a stolen
session, see "meridian issuer lock-out".

Logins to other deployments stay, but none of them becomes the default.`,
		Example: "  meridian logout",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := o.Check(c); err != nil {
				return err
			}
			p := o.Printer(c)
			result, err := logOut(p, regionOrDefault(region), forget)
			if err != nil {
				return err
			}
			if name := target.CredentialsVariable(); name != "" {
				p.WarnAlways("commands still have credentials while %s is set", name)
			}
			return p.Value(result, func(w io.Writer) {
				text := "you were not logged in to " + cmp.Or(result.Login, "any deployment")
				if result.WasLoggedIn {
					text = "you are logged out of " + cmp.Or(result.Login, "all deployments")
				}
				fmt.Fprintln(w, cliout.Printable(text))
			})
		},
	}
	addRegionFlag(c, &region)
	c.Flags().BoolVar(&forget, "forget", false, "also delete the settings, as for a deployment that no longer exists")
	o.AddTo(c)
	return c
}

// logOut deletes the session of the selected login, or all logins if their file is unusable.
func logOut(p *cliout.Printer, region string, forget bool) (logoutResult, error) {
	dir := target.LoginDir()
	all, err := dir.ReadLogins()
	if err != nil {
		return logoutResult{WasLoggedIn: true}, dir.DeleteLogins()
	}
	l, err := pickLogin(all, region)
	if l == nil || err != nil {
		return logoutResult{}, err
	}
	if forget && l == all[0] && len(all) > 1 && all[1].IsActive() {
		return logoutResult{}, clierr.UsageError("forgetting %s would make %s the default: log in there first, or log "+
			"out of it", l.Name, all[1].Name)
	}
	wasLoggedIn, err := dir.LogOut(l.Name)
	if err == nil && forget {
		err = dir.Forget(l.Name)
	}
	if err != nil {
		return logoutResult{}, err
	}
	others, err := target.Logins()
	if len(others) > 0 {
		p.WarnAlways("you are still logged in to %s", target.LoginNames(others))
		if l == all[0] {
			p.Warn("No login is the default now. Select one with --region, %s or %s.",
				target.RegionVariable, target.LoginVariable)
		}
	}
	return logoutResult{wasLoggedIn, l.Name}, err
}
