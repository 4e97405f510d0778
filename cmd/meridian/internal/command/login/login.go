// Package login has the commands with which a person signs in: login, logout and credentials. Package signin does
// their work, and package cli makes all other commands use the session.
package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/signin"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// Results maps command names to the types that they print under --output json.
func Results() map[string]any {
	return map[string]any{"login": loginResult{}, "logout": logoutResult{}}
}

// loginResult is the result of `meridian login`.
type loginResult struct {
	User   string `json:"user"`
	Region string `json:"region"`
	kms.WorkloadSession
	Expires string `json:"expires"`
}

type loginFlags struct {
	output cliout.PrinterFlags
	device bool
	region string
}

// NewCommand returns `meridian login`.
func NewCommand() *cobra.Command {
	var f loginFlags
	c := &cobra.Command{
		Use:   "login [SETTINGS]",
		Short: "Sign in with your company account",
		Long: `Signs in at your company's identity provider, and stores a session that all
commands and the console then use, in both regions of a pair. An access key, a
named profile or a workload's token takes precedence. SETTINGS is the file from
"meridian user login-settings"; later logins remember it.

Only you can read the session, which is in your cache directory or in
MERIDIAN_SESSION_DIR. No token of the provider is stored, so log in again when
the session ends.`,
		Example: `  meridian login acme.json
  meridian login --device`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.output.Check(c); err != nil {
				return err
			}
			ctx, stop := process.Interruptible(c.Context())
			defer stop()
			err := f.run(ctx, f.output.Printer(c), args)
			switch {
			case err != nil && ctx.Err() != nil:
				return clierr.Fail(clierr.ExitInterrupted, errors.New("interrupted"))
			case errors.Is(err, signin.ErrRejected):
				return clierr.Fail(clierr.ExitDenied, err)
			}
			return err
		},
	}
	c.Flags().BoolVar(&f.device, "device", false, "print a code to enter on any device, instead of opening a browser here")
	c.Flags().StringVar(&f.region, "region", "", "`ID` of the region of a pair that commands call (default: the same as before)")
	f.output.AddTo(c)
	return c
}

func (f *loginFlags) run(ctx context.Context, p *cliout.Printer, args []string) error {
	dir := cli.LoginDir()
	last, err := readSettings(dir, args)
	if err != nil {
		return err
	}
	settings := last.Settings
	region, err := pickRegion(&settings, cmp.Or(f.region, last.Region))
	if err != nil {
		return err
	}
	if err := dir.Create(); err != nil { // before the person has signed in for nothing
		return err
	}
	token, err := f.fetchToken(ctx, p, &settings)
	if err != nil {
		return err
	}
	in, err := cli.ExchangeLoginToken(ctx, p, &settings, region.ID, token)
	if err != nil {
		return err
	}
	err = writeCAFiles(dir, region.CA)
	if err == nil {
		err = dir.SaveLogin(settings, in.Region, in.Session)
	}
	if err != nil {
		return fmt.Errorf("cannot store the session: %w", err)
	}
	if name := cli.CredentialsVariable(); name != "" {
		p.WarnAlways("commands ignore this session while %s is set", name)
	}
	result := loginResult{settings.User, in.Region, in.Caller.Session, in.Caller.Expiration}
	return p.Value(result, func(w io.Writer) {
		fmt.Fprintln(w, cliout.Printable(fmt.Sprintf("%s (subject %s) is logged in to %s as user %s, until %s",
			result.Name, result.Subject, result.Region, result.User, result.Expires)))
	})
}

// readSettings returns the settings in the file that args names, with their first region, or else the last login.
func readSettings(dir signin.Dir, args []string) (*signin.Login, error) {
	if dir == "" {
		return nil, clierr.UsageError("there is no home directory for the session: set %s", signin.DirVariable)
	}
	if len(args) == 0 {
		last, err := dir.ReadLogin()
		if last == nil && err == nil {
			err = clierr.UsageError("the first login needs the settings file from your administrator: meridian login SETTINGS")
		}
		return last, err
	}
	text, err := textfile.ReadFile(args[0], bounded.MaxConfigBytes)
	if err != nil {
		return nil, clierr.UsageError("the settings: %w", err)
	}
	s, err := signin.ParseSettings(text)
	if err != nil {
		return nil, clierr.UsageError("%s: %w", args[0], err)
	}
	return &signin.Login{Settings: s, Region: s.Regions[0].ID}, nil
}

func pickRegion(s *signin.Settings, id string) (*cli.ReadyRegion, error) {
	if !s.HasRegion(id) {
		return nil, cli.ErrLoginLacksRegion(s, id)
	}
	return cli.LoginRegion(s, id), nil
}

func (f *loginFlags) fetchToken(ctx context.Context, p *cliout.Printer, s *signin.Settings) (string, error) {
	if f.device {
		return signin.DeviceToken(ctx, s, func(url, code string) {
			fmt.Fprintln(p.Err, cliout.Printable("To sign in, open "+url+" and enter the code "+code))
		})
	}
	return signin.BrowserToken(ctx, s, func(url string) {
		fmt.Fprintf(p.Err, "To sign in, open this URL in a browser on this machine, or use --device:\n%s\n",
			cliout.Printable(url))
		cli.OpenBrowser(url, p)
	})
}

// logoutResult is the result of `meridian logout`.
type logoutResult struct {
	WasLoggedIn bool `json:"was_logged_in"`
}

// NewLogoutCommand returns `meridian logout`.
func NewLogoutCommand() *cobra.Command {
	var o cliout.PrinterFlags
	c := &cobra.Command{
		Use:   "logout",
		Short: "Delete the session of your login",
		Long: `Deletes your session from this machine, and sends no request. A copy, such as
one from "meridian credentials", works until the session ends. To end a stolen
session, see "meridian issuer lock-out".`,
		Example: "  meridian logout",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := o.Check(c); err != nil {
				return err
			}
			wasLoggedIn, err := cli.LoginDir().LogOut()
			if err != nil {
				return err
			}
			p := o.Printer(c)
			if name := cli.CredentialsVariable(); name != "" {
				p.WarnAlways("commands still have credentials while %s is set", name)
			}
			return p.Value(logoutResult{wasLoggedIn}, func(w io.Writer) {
				if wasLoggedIn {
					fmt.Fprintln(w, "you are logged out")
				} else {
					fmt.Fprintln(w, "you were not logged in")
				}
			})
		},
	}
	o.AddTo(c)
	return c
}
