package region

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
)

func newRevokeCommand(v *cli.APICommand) *cobra.Command {
	var flags cli.ConfirmFlags
	var neverJoined bool
	c := &cobra.Command{
		Use:   "revoke NODE",
		Short: "Shut out whoever has a node's certificate",
		Long: `Ends every certificate of a node for good, and the connections that were made with one.
Unlike "remove" it does not wait for the node to hand over and leave. All join tokens end.
Refused if the other voters are no majority. On a terminal the id has to be typed once more.

The node itself ends too. Its host comes back with a new key, under a new id, by
"meridian join TOKEN --rejoin".`,
		Example: "  meridian cluster revoke hz-3",
		Args:    cobra.ExactArgs(1),
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) (err error) {
		view := roleView{ID: args[0], Role: "removed", DryRun: flags.DryRun}
		params := flags.Params(map[string]string{"NodeId": view.ID, "NeverJoined": strconv.FormatBool(neverJoined)})
		if !flags.DryRun && !s.Explain {
			ask := !flags.Yes && cliout.IsTerminal(s.In)
			s, err = prepareRemoval(ctx, s, protocol.ActionRevokeNode, params, ask)
			if err != nil {
				return err
			}
			defer s.Client.Close()
		}
		view.ResponseInfo, err = callClusterAction(ctx, s, protocol.ActionRevokeNode, params, flags.DryRun, nil)
		return printOutcome(s, err, view, view.ID+" would be revoked", func(w io.Writer) {
			fmt.Fprintf(w, "%s is revoked. To bring its host back, there: meridian join TOKEN --rejoin\n", view.ID)
		})
	})
	cli.AddDryRun(c, &flags.DryRun)
	addRemovalFlags(c, &flags)
	c.Flags().BoolVar(&neverJoined, "never-joined", false, "the certificate is for an id that never was a member's")
	return c
}
