// Package login has the commands with which a person signs in: login, logout and credentials. Package signin does
// their work, and package cli makes all other commands use the session.
package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/signin"
	"meridian/cmd/meridian/internal/target"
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
	Login   string `json:"login"` // the value of MERIDIAN_LOGIN that selects it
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

Each deployment has its own login, and the latest is the default in all
terminals. --region or MERIDIAN_REGION selects another. If two deployments have
the same region id, set MERIDIAN_LOGIN to the name that this command prints.

Only you can read the session, which is in your cache directory or in
MERIDIAN_SESSION_DIR. No token of the provider is stored, so log in again when
the session ends.`,
		Example: `  meridian login acme.json
  meridian login --device --region staging`,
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
	addRegionFlag(c, &f.region)
	f.output.AddTo(c)
	return c
}

func (f *loginFlags) run(ctx context.Context, p *cliout.Printer, args []string) error {
	dir := target.LoginDir()
	region := regionOrDefault(f.region)
	last, err := readSettings(dir, args, region)
	if err != nil {
		return err
	}
	settings := last.Settings
	if err := dir.Create(); err != nil { // before the person has signed in for nothing
		return err
	}
	token, err := f.fetchToken(ctx, p, &settings)
	if err != nil {
		return err
	}
	chosen := cmp.Or(region, last.ChosenRegion())
	in, err := cli.ExchangeLoginToken(ctx, p, &settings, chosen, token)
	if err != nil {
		return err
	}
	settings.UserID = in.Caller.UserID
	r := refresher{printer: p, settings: &settings, session: in.Session}
	if err := r.refresh(ctx, in.Region); ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil {
		p.WarnAlways("if the region's nodes or partner have changed, ask for a new file from meridian user "+
			"login-settings. The login could not check them: %v", err)
	}
	l, err := store(p, settings, chosen, in)
	if err != nil {
		return fmt.Errorf("cannot store the session: %w", err)
	}
	if name := target.CredentialsVariable(); name != "" {
		p.WarnAlways("commands ignore this session while %s is set", name)
	} else if target.Getenv(target.DevFileVariable) != "" {
		p.WarnAlways("commands ignore this session while %s is set", target.DevFileVariable)
	} else if name := target.Getenv(target.LoginVariable); name != "" && name != l.Name {
		p.WarnAlways("commands ignore this session while %s is %s", target.LoginVariable, name)
	}
	if name := target.VariableBesides(l); name != "" {
		p.WarnAlways(`this terminal stays with the deployment in %s. To switch, run: `+
			`eval "$(meridian credentials --region %s)"`, name, l.Region)
	}
	result := loginResult{settings.User, in.Region, in.Caller.Session, in.Caller.Expiration, l.Name}
	return p.Value(result, func(w io.Writer) {
		fmt.Fprintln(w, cliout.Printable(fmt.Sprintf("%s (subject %s) is logged in to %s as user %s, until %s",
			result.Name, result.Subject, result.Region, result.User, result.Expires)))
	})
}

// store saves a login with its CA files, and says so if that changes where commands go by default.
func store(p *cliout.Printer, settings signin.Settings, chosen string, in *cli.SignedIn) (*signin.Login, error) {
	dir := target.LoginDir()
	earlier, _ := dir.ReadLogins() // ReadLogin has the same error
	before, err := dir.ReadLogin()
	if err != nil {
		p.WarnAlways("your earlier logins are unusable, and this one replaces them")
	}
	if err := dir.SaveLogin(settings, chosen, in.Region, in.Session); err != nil {
		return nil, err
	}
	all, err := dir.ReadLogins()
	i := slices.IndexFunc(all, func(l *signin.Login) bool { return l.Settings.IsSameDeployment(&settings) })
	if i < 0 {
		return nil, cmp.Or(err, errors.New("another command has deleted it"))
	}
	l := all[i]
	if old := signin.FindLogin(earlier, l.Name); old != nil && old.Settings.User != settings.User {
		p.WarnAlways("all terminals now call %s as user %s, and no longer as %s", l.Region, settings.User, old.Settings.User)
	}
	switch {
	case l.ChosenRegion() != l.Region:
		p.WarnAlways("until your next login, the default in all terminals is %s (login %s), which becomes the home of new "+
			"keys and users. When %s is back, run meridian login --region %[3]s", l.Region, l.Name, chosen)
	case before != nil && (before.Name != l.Name || before.Region != l.Region):
		p.WarnAlways("the default in all terminals is now %s (login %s), and no longer %s (login %s). To keep a "+
			"terminal on one deployment, set %s or %s",
			l.Region, l.Name, before.Region, before.Name, target.RegionVariable, target.LoginVariable)
	case !before.IsActive():
		p.Warn("The default in all terminals is now %s (login %s).", l.Region, l.Name)
	}
	return l, writeCAFiles(l)
}

// readSettings returns the settings in the file that args names, with their first region, or else the selected login.
// They have the region, unless that is empty.
func readSettings(dir signin.Dir, args []string, region string) (*signin.Login, error) {
	if dir == "" {
		return nil, clierr.UsageError("there is no home directory for the session: set %s", signin.DirVariable)
	}
	if len(args) == 0 {
		all, err := dir.ReadLogins()
		if err != nil {
			return nil, err
		}
		last, err := pickLogin(all, region)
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
	return &signin.Login{Settings: s, Region: s.Regions[0].ID}, checkRegion(&s, region)
}

func (f *loginFlags) fetchToken(ctx context.Context, p *cliout.Printer, s *signin.Settings) (string, error) {
	if f.device {
		return signin.DeviceToken(ctx, s, func(url, code string) {
			fmt.Fprintln(p.Err, cliout.Printable("To sign in, open "+url+" and enter the code "+code))
		}, func(err error) { p.Warn("Warning: %v. Retrying until the code expires.", err) })
	}
	return signin.BrowserToken(ctx, s, func(url string) {
		fmt.Fprintf(p.Err, "To sign in, open this URL in a browser on this machine, or use --device:\n%s\n",
			cliout.Printable(url))
		cli.OpenBrowser(url, p)
	})
}
