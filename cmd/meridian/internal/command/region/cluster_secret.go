package region

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"meridian/cluster/base/outfile"
	"meridian/cluster/membership/joinsecret"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/kms"
)

// secretView is the result of the subcommands of `meridian cluster secret`.
type secretView struct {
	ID      string `json:"join_secret_id,omitempty"` // not set by revoke
	Created bool   `json:"created,omitempty"`        // generate has written the file
	DryRun  bool   `json:"dry_run,omitempty"`
	kms.ResponseInfo
}

// newSecretCommand returns `meridian cluster secret` with its subcommands.
func newSecretCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:   "secret",
		Short: "Manage the secret with which hosts join unattended",
		Long: `The join secret lets "meridian start" add a host to the region. It gives what a
join token gives, the root key and root's access key, but it does not expire.
"meridian cluster status" shows the id of the secret that the region accepts.`,
		Example: `  meridian cluster secret generate join.secret
  meridian cluster secret revoke`,
	}
	c.AddCommand(newGenerateSecretCommand(v), newSetSecretCommand(v), newRevokeSecretCommand(v))
	return c
}

func newGenerateSecretCommand(v *cli.APICommand) *cobra.Command {
	return &cobra.Command{
		Use:   "generate FILE",
		Short: "Write a new join secret to a file",
		Long: `Writes a random secret to FILE, readable only by you. If FILE already holds a join
secret, it stays as it is. No region is contacted.`,
		Example: "  meridian cluster secret generate join.secret",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Output.Check(c); err != nil {
				return err
			}
			path := args[0]
			if path == "-" {
				return clierr.UsageError("name a FILE; for a file that is named -, write ./-")
			}
			if err := config.CheckPath(path); err != nil {
				return clierr.UsageError("%w", err)
			}
			out, err := outfile.Resolve(path)
			if err != nil {
				return err
			}
			view, err := generateSecret(out)
			if err != nil {
				return err
			}
			p := v.Output.Printer(c)
			if out.Is(p.Out) {
				p.Out = p.Err
			}
			return p.Value(view, func(w io.Writer) {
				if view.Created {
					fmt.Fprintf(w, "wrote the join secret %s to %s\n", view.ID, path)
				} else {
					fmt.Fprintf(w, "%s already holds the join secret %s\n", path, view.ID)
				}
			})
		},
	}
}

// generateSecret writes a new join secret to out, unless that is a file that exists, which must then hold one.
func generateSecret(out outfile.Output) (secretView, error) {
	if _, err := os.Lstat(out.Path()); !out.IsStream() && !errors.Is(err, fs.ErrNotExist) {
		secret, err := config.SecretRef("file://" + out.Path()).ReadJoinSecret()
		if err != nil {
			return secretView{}, clierr.UsageError("%w", err)
		}
		return secretView{ID: secret.Verifier().ID()}, nil
	}
	text := joinsecret.Generate()
	secret, err := joinsecret.New(text)
	if err != nil {
		return secretView{}, err
	}
	return secretView{ID: secret.Verifier().ID(), Created: true}, out.WriteSecret(append(text, '\n'))
}

func newSetSecretCommand(v *cli.APICommand) *cobra.Command {
	var view secretView
	c := &cobra.Command{
		Use:   "set FILE",
		Short: "Make the region accept a join secret instead of its current one",
		Long: `Sends the region a hash of the secret in FILE. Hosts can then join with that secret
through every member that was started with it too. A region that "meridian start"
has created needs this command only to change its secret, or after a restore, a
recovery or the revocation of a node. After a revocation, first replace the secret
on every host, or the revoked host can join again.`,
		Example: "  meridian cluster secret set join.secret",
		Args:    cobra.ExactArgs(1),
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		secret, err := config.SecretRef("file://" + args[0]).ReadJoinSecret()
		if err != nil {
			return clierr.UsageError("%w", err)
		}
		view.ID = secret.Verifier().ID()
		view.ResponseInfo, err = s.SetJoinSecret(ctx, secret.Verifier().Hex(), view.DryRun)
		return printOutcome(s, err, view, "the region would accept the join secret "+view.ID, func(w io.Writer) {
			fmt.Fprintf(w, "hosts may join with the join secret %s, through members that have it too\n", view.ID)
		})
	})
	cli.AddDryRun(c, &view.DryRun)
	return c
}

func newRevokeSecretCommand(v *cli.APICommand) *cobra.Command {
	var view secretView
	c := &cobra.Command{
		Use:   "revoke",
		Short: "Stop hosts from joining with the join secret",
		Long: `Members keep running and can restart. A host that loses its data cannot return until
"meridian cluster secret set" has been run, or it joins with a token.`,
		Example: "  meridian cluster secret revoke",
		Args:    cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) (err error) {
		view.ResponseInfo, err = s.RevokeJoinSecret(ctx, view.DryRun)
		return printOutcome(s, err, view, "the join secret would be revoked", func(w io.Writer) {
			fmt.Fprintln(w, "the region accepts no join secret")
		})
	})
	cli.AddDryRun(c, &view.DryRun)
	return c
}
