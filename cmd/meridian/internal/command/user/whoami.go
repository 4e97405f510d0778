package user

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// callerView is the result of `meridian whoami`.
type callerView struct {
	Caller      string `json:"caller"` // root, or the name of a user
	ARN         string `json:"arn"`
	Account     string `json:"account"`
	AccessKeyID string `json:"access_key_id,omitempty"` // empty for a session
	Source      string `json:"credentials_from"`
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
		Long: `Shows the caller and where its credentials come from. For a session, it also
shows the issuer, the subject and when it expires. It needs no permission.

Commands use the first of these: an access key in the flags, a regions file or the
environment; a profile that you name; the token in ALIBABA_CLOUD_OIDC_TOKEN_FILE,
for the user in ALIBABA_CLOUD_ROLE_ARN; the session of "meridian login"; the
current profile. On the host of a node or of a dev instance, the default is root.
On a node's host, a token counts only together with an endpoint.`,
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
	if s.Target.Workload == nil && cli.Getenv(protocol.EnvTokenFile) != "" {
		s.Warn("Warning: %s is ignored, because the access key from %s takes precedence.",
			protocol.EnvTokenFile, s.Target.KeySource)
	}
	view := callerView{
		Caller:          kms.CallerName(caller.ARN),
		ARN:             caller.ARN,
		Account:         caller.AccountID,
		AccessKeyID:     s.Target.AccessKeyID,
		Source:          s.Target.KeySource,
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
			"access key", view.AccessKeyID,
			"credentials from", view.Source,
			"issuer", view.Issuer,
			"subject", view.Subject,
			"session", view.Name,
			"expires", view.Expires,
		)
	})
}
