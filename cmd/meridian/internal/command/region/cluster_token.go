package region

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// tokenView is the result of `meridian cluster token`.
type tokenView struct {
	Token   string `json:"token,omitempty"`
	Expires string `json:"ends,omitempty"`
	Uses    int    `json:"uses"`
	DryRun  bool   `json:"dry_run,omitempty"`
	cli.ResponseInfo
}

func newTokenCommand(v *cli.APICommand) *cobra.Command {
	var view tokenView
	c := &cobra.Command{
		Use:   "token",
		Short: "Make a token with which a host joins",
		Long: `Prints the line that makes another host a node of this region; with --quiet the token
alone. It is good for 15 minutes. Whoever uses it gets the root key and the root's access
key: carry it as you would a password.`,
		Example: `  meridian cluster token
  meridian cluster token --quiet | ssh root@10.0.1.14 meridian join - --address 10.0.1.14`,
		Args: cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) (err error) {
		var body struct{ Token, ExpireTime string }
		params := map[string]string{"Uses": strconv.Itoa(view.Uses)}
		view.ResponseInfo, err = callClusterAction(ctx, s, protocol.ActionCreateJoinToken, params, view.DryRun, &body)
		view.Token = body.Token
		view.Expires = body.ExpireTime
		return printOutcome(s, err, view, "a token would be made", func(w io.Writer) {
			s.Hint("On the new host, within 15 minutes, with --address HOST behind it:")
			if !s.Quiet {
				fmt.Fprint(w, "meridian join ")
			}
			fmt.Fprintln(w, view.Token)
		})
	})
	c.Flags().IntVar(&view.Uses, "uses", 1, "`NUMBER` of hosts that may join with it, at most 8")
	cli.AddDryRun(c, &view.DryRun)
	return c
}
