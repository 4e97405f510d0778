package login

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/signin"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/durable"
)

// caPath returns the path of the file with a login's CAs. A login to another deployment never changes that file.
func caPath(l *signin.Login) string { return target.LoginDir().Path(filepath.Join(l.CADir, "ca.pem")) }

// writeCAFiles stores the regions' CAs for other tools, which read them only from files.
func writeCAFiles(l *signin.Login) error {
	path := caPath(l)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	ca := target.LoginRegion(&l.Settings, l.Region).CA
	return cmp.Or(
		durable.WriteFile(path, []byte(ca), 0o644),
		durable.WriteFile(target.TrustFile(path), target.TrustBundle([]byte(ca)), 0o644),
	)
}

// NewCredentialsCommand returns `meridian credentials`.
func NewCredentialsCommand() *cobra.Command {
	var aws bool
	var regionID string
	c := &cobra.Command{
		Use:   "credentials",
		Short: "Give the session of your login to other tools",
		Long: `Prints the session of "meridian login", including its secret, as the variables
that Alibaba Cloud's CLI, SDKs and Terraform read. Evaluate them again after each
login. With --aws, it prints the JSON that AWS tools expect of the program in a
profile's credential_process. Pass --region there, so that the profile keeps its
deployment when you log in to another.`,
		Example: `  eval "$(meridian credentials)"
  aws configure set credential_process "meridian credentials --aws --region prod" --profile prod`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			p := &cliout.Printer{Out: c.OutOrStdout(), Err: c.ErrOrStderr()}
			return printCredentials(p, regionOrDefault(regionID), aws)
		},
	}
	c.Flags().BoolVar(&aws, "aws", false, "print the JSON of a credential_process instead")
	addRegionFlag(c, &regionID)
	return c
}

func printCredentials(p *cliout.Printer, regionID string, aws bool) error {
	all, err := target.LoginDir().ReadLogins()
	if err != nil {
		return err
	}
	l, err := pickLogin(all, regionID)
	if err != nil {
		return err
	}
	if l != nil && !l.IsActive() {
		return clierr.Fail(clierr.ExitDenied,
			fmt.Errorf("you are not logged in to %s: run meridian login --region %s", l.Name, l.ChosenRegion()))
	}
	session, err := l.Session()
	if err != nil {
		return err
	}
	if target.Getenv(target.DevFileVariable) != "" {
		p.WarnAlways("these credentials are for %s, not for the dev instance", l.Name)
	} else if variable := target.VariableBesides(l); variable != "" && regionID == "" {
		p.WarnAlways("these credentials are for %s, not for the deployment in %s", l.Name, variable)
	}
	switch {
	case len(all) == 1 || regionID != "" || target.Getenv(target.LoginVariable) != "":
	case l != all[0]:
		p.WarnAlways("this terminal stays with %s, whose settings it has loaded. For your latest login, pass --region %s",
			l.Name, all[0].Region)
	default:
		p.WarnAlways("this is the session of your latest login, %s. To select one, pass --region", l.Name)
	}
	if aws {
		return writeProcessCredentials(p.Out, session)
	}
	region := target.LoginRegion(&l.Settings, cmp.Or(regionID, l.Region))
	if region.CA != "" {
		region.CAFile = caPath(l)
	}
	return writeExports(p.Out, region, session)
}

func writeProcessCredentials(w io.Writer, s client.Session) error {
	return json.NewEncoder(cliout.JSONWriter(w)).Encode(struct {
		Version                                    int
		AccessKeyId, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}{1, s.AccessKeyID, string(s.Secret), s.Token, s.Expires.UTC()})
}

func writeExports(w io.Writer, r *target.ReadyRegion, s client.Session) error {
	r.AccessKeyID = s.AccessKeyID
	r.AccessKeySecret = string(s.Secret)
	return target.WriteExports(w, append(target.Environ(r),
		protocol.EnvSecurityToken+"="+s.Token,
		"ALICLOUD_SECURITY_TOKEN="+s.Token,
	))
}
