package login

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/signin"
	"meridian/store/durable"
)

const caFile = "ca.pem"

// writeCAFiles stores the regions' CAs for other tools, which read them only from files.
func writeCAFiles(dir signin.Dir, ca string) error {
	path := dir.Path(caFile)
	return cmp.Or(
		durable.WriteFile(path, []byte(ca), 0o644),
		durable.WriteFile(cli.TrustFile(path), cli.TrustBundle([]byte(ca)), 0o644),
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
profile's credential_process.`,
		Example: `  eval "$(meridian credentials)"
  aws configure set credential_process "meridian credentials --aws" --profile meridian`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			dir := cli.LoginDir()
			l, err := dir.ReadLogin()
			if err != nil {
				return err
			}
			session, err := l.Session()
			if err != nil {
				return err
			}
			region, err := pickRegion(&l.Settings, cmp.Or(regionID, l.Region))
			if err != nil {
				return err
			}
			if aws {
				return writeProcessCredentials(c.OutOrStdout(), session)
			}
			if region.CA != "" {
				region.CAFile = dir.Path(caFile)
			}
			return writeExports(c.OutOrStdout(), region, session)
		},
	}
	c.Flags().BoolVar(&aws, "aws", false, "print the JSON of a credential_process instead")
	c.Flags().StringVar(&regionID, "region", "", "`ID` of the region of a pair that the variables name")
	return c
}

func writeProcessCredentials(w io.Writer, s client.Session) error {
	return json.NewEncoder(w).Encode(struct {
		Version                                    int
		AccessKeyId, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}{1, s.AccessKeyID, string(s.Secret), s.Token, s.Expires.UTC()})
}

func writeExports(w io.Writer, r *cli.ReadyRegion, s client.Session) error {
	r.AccessKeyID = s.AccessKeyID
	r.AccessKeySecret = string(s.Secret)
	var text strings.Builder
	for _, pair := range append(cli.Environ(r), protocol.EnvSecurityToken+"="+s.Token, "ALICLOUD_SECURITY_TOKEN="+s.Token) {
		name, value, _ := strings.Cut(pair, "=")
		fmt.Fprintf(&text, "export %s=%s\n", name, cliout.ShellQuote(value))
	}
	_, err := io.WriteString(w, text.String())
	return err
}
