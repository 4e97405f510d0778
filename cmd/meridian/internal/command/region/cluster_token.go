package region

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
)

// newTokenCommand returns `meridian cluster token`, which creates a token with which hosts join the region.
func newTokenCommand(v *cli.APICommand) *cobra.Command {
	var uses int
	var dryRun bool
	c := &cobra.Command{
		Use:   "token",
		Short: "Create a token for joining a host to the region",
		Long: `Prints the command that joins another host to this region, or only the token with
--quiet. The token is valid for 15 minutes. A host that uses it receives the root
key and root's access key, so protect it like a password.`,
		Example: `  meridian cluster token
  meridian cluster token --quiet | ssh root@10.0.1.14 meridian join - --address 10.0.1.14`,
		Args: cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		view, err := s.CreateJoinToken(ctx, uses, dryRun)
		return printOutcome(s, err, view, "a token would be created", func(w io.Writer) {
			s.Hint("Run this on the new host within 15 minutes, adding --address HOST:")
			if !s.Quiet {
				fmt.Fprint(w, "meridian join ")
			}
			fmt.Fprintln(w, view.Token)
		})
	})
	c.Flags().IntVar(&uses, "uses", 1, "`NUMBER` of hosts that may join with it, at most 8")
	cli.AddDryRun(c, &dryRun)
	return c
}
