package user

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

// callerView is the result of `meridian whoami`.
type callerView struct {
	Caller         string `json:"caller"` // root, or the name of a user
	ARN            string `json:"arn"`
	Account        string `json:"account"`
	AccessKeyID    string `json:"access_key_id,omitempty"` // empty for a session
	Source         string `json:"credentials_from"`
	Endpoint       string `json:"endpoint"`
	EndpointSource string `json:"endpoint_from"`
	Login          string `json:"login,omitempty"` // the value for MERIDIAN_LOGIN
	kms.WorkloadSession
	Expires string `json:"expires,omitempty"`
	kms.ResponseInfo
}

// NewWhoamiCommand returns `meridian whoami`.
func NewWhoamiCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "whoami",
		Short: "Show who the region takes you for",
		Long: `Shows the caller and its region, and where the endpoint and the credentials come
from. For a session, it also shows the issuer, the subject and when it expires.
It needs no permission.

docs/reference/credentials.md lists the sources in their order.`,
		Example: `  meridian whoami`,
		Args:    cli.NoArgs,
		RunE:    v.Run(showCaller),
	}
	v.AddTo(c)
	return c
}

func showCaller(ctx context.Context, s *cli.Session, _ []string) error {
	caller, info, err := s.CallerIdentity(ctx)
	if err != nil {
		return err
	}
	if s.Target.Workload == nil && target.Getenv(protocol.EnvTokenFile) != "" {
		s.Warn("Warning: %s is ignored, because the access key from %s takes precedence.",
			protocol.EnvTokenFile, s.Target.KeySource)
	}
	view := callerView{
		Caller:          kms.CallerName(caller.ARN),
		ARN:             caller.ARN,
		Account:         caller.AccountID,
		AccessKeyID:     s.Target.AccessKeyID,
		Source:          s.Target.KeySource,
		Endpoint:        s.Conn.Endpoint(),
		EndpointSource:  s.Target.EndpointSource,
		Login:           s.Target.LoginName,
		WorkloadSession: caller.Session,
		Expires:         caller.Expiration,
		ResponseInfo:    info,
	}
	return printResult(s, view, func(w io.Writer) {
		if s.Quiet {
			fmt.Fprintln(w, cliout.Printable(view.Caller))
			return
		}
		cliout.Fields(w,
			"caller", view.Caller,
			"arn", view.ARN,
			"region", view.Region,
			"endpoint", view.Endpoint,
			"endpoint from", view.EndpointSource,
			"access key", view.AccessKeyID,
			"credentials from", view.Source,
			"login", view.Login,
			"issuer", view.Issuer,
			"subject", view.Subject,
			"session", view.Name,
			"expires", view.Expires,
		)
	})
}
