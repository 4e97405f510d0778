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

// newRevokeCommand returns `meridian cluster revoke`, which revokes a node's certificates and disconnects it without
// waiting for it to leave.
func newRevokeCommand(v *cli.APICommand) *cobra.Command {
	var flags cli.ConfirmFlags
	var neverJoined bool
	c := &cobra.Command{
		Use:   "revoke NODE",
		Short: "Revoke a node's certificates and disconnect it",
		Long: `Permanently revokes every certificate of a node and closes the connections that
use them. Unlike "remove", it does not wait for the node to hand over and leave.
The command fails if the other voters are not a quorum. In a terminal, you must
retype the node id to confirm.

All join tokens and the join secret become invalid. The revoked host knows that
secret: replace it on every host before you run "meridian cluster secret set".

If the node has a node key, the command waits until the keyring has dropped it,
which starts a rotation of the keyring.

The revoked node exits. To add its host again with a new key and a new id, run
"meridian join TOKEN --rejoin" there.`,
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
		view.ResponseInfo, err = s.CallChange(ctx, protocol.ActionRevokeNode, params, flags.DryRun, nil)
		if err == nil {
			view.Keyring, err = awaitKeyRemoval(ctx, s, view.ID)
		}
		return printOutcome(s, err, view, view.ID+" would be revoked", func(w io.Writer) {
			fmt.Fprintf(w, "%s is revoked. To add its host again, run there: meridian join TOKEN --rejoin\n", view.ID)
			fmt.Fprintln(w, "If the region had a join secret, that host knows it: replace the secret on every host "+
				"before you run meridian cluster secret set")
			view.Keyring.write(w, view.ID)
		})
	})
	cli.AddDryRun(c, &flags.DryRun)
	addRemovalFlags(c, &flags)
	c.Flags().BoolVar(&neverJoined, "never-joined", false, "revoke a certificate whose node id was never a member")
	return c
}
