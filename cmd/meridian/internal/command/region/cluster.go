package region

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// NewClusterCommand returns `meridian cluster` with its subcommands.
func NewClusterCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "cluster",
		Short: "The nodes of a region: who they are, their certificates and builds",
	}
	v.AddTo(c)
	c.AddCommand(
		newMembersCommand(v),
		newTokenCommand(v),
		newPromoteCommand(v),
		newDemoteCommand(v),
		newRemoveCommand(v),
		newRevokeCommand(v),
		newTransferCommand(v),
		newRenewCommand(v),
		newCACommand(v),
		newClusterUpgradeCommand(v),
	)
	return c
}

// errDryRunOK means that the server accepted a dry run: the real call would succeed.
var errDryRunOK = errors.New("it would be done")

// callClusterAction calls an action that changes the cluster, and decodes the response into out. It sets DryRun in
// params. It returns errDryRunOK for a successful dry run, and cli.ErrExplained under --explain-api.
func callClusterAction(
	ctx context.Context,
	s *cli.Session,
	action string,
	params map[string]string,
	dryRun bool,
	out any,
) (cli.ResponseInfo, error) {
	params["DryRun"] = strconv.FormatBool(dryRun)
	resp, err := s.CallMeridian(ctx, action, params, out)
	if apiErr, ok := errors.AsType[*client.Error](err); ok && apiErr.Code == protocol.CodeDryRunOperationError {
		err = errDryRunOK
	} else if err == nil && s.Explain {
		err = cli.ErrExplained
	}
	return cli.NewResponseInfo(resp), err
}

// printOutcome finishes a command, given the error from callClusterAction. On success it prints view, or the text that
// table writes. After a successful dry run dryRunText replaces that text. Any other error is returned.
func printOutcome(s *cli.Session, err error, view any, dryRunText string, table func(io.Writer)) error {
	if errors.Is(err, errDryRunOK) {
		err = nil
		table = func(w io.Writer) { fmt.Fprintln(w, dryRunText+"; nothing was done") }
	}
	if err != nil {
		return err
	}
	return s.Value(view, table)
}

// featureLevelView is the result of `meridian cluster upgrade`.
type featureLevelView struct {
	FeatureLevel     int      `json:"feature_level"` // the region's current level
	KnownLevel       int      `json:"known_level"`   // the highest that all reachable nodes support
	OlderNodes       []string `json:"older_nodes"`   // need an upgrade before the newest level
	UnreachableNodes []string `json:"silent_nodes"`  // did not respond
	cli.ResponseInfo
}

func newClusterUpgradeCommand(v *cli.APICommand) *cobra.Command {
	dryRun := false
	c := &cobra.Command{
		Use:   "upgrade",
		Short: "Use what is new in the builds of all nodes now",
		Long: `Raises the feature level of the region to the highest that its nodes know. Until then the
nodes use nothing that the build before does not understand, so that a region works while
it is upgraded node by node, and each node can go back. Afterwards an older build refuses
to start on the region's data.

Without this command a region does so by itself, once every node has run the newer build
for 24 hours. It is refused while a node that answers runs an older build; one that does
not answer has to be upgraded before it can take part again.`,
		Example: `  meridian cluster upgrade --dry-run
  meridian cluster upgrade`,
		Args: cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		action := protocol.ActionRaiseFeatureLevel
		if dryRun {
			action = protocol.ActionDescribeFeatureLevel
		}
		type nodes struct{ NodeId []string }
		var body struct {
			FeatureLevel, KnownLevel int
			OlderNodes, SilentNodes  nodes
		}
		resp, err := s.CallMeridian(ctx, action, nil, &body)
		if err != nil || s.Explain {
			return err
		}
		view := featureLevelView{
			FeatureLevel:     body.FeatureLevel,
			KnownLevel:       body.KnownLevel,
			OlderNodes:       body.OlderNodes.NodeId,
			UnreachableNodes: body.SilentNodes.NodeId,
			ResponseInfo:     cli.NewResponseInfo(resp),
		}
		return s.Value(view, func(w io.Writer) { view.write(w, dryRun) })
	})
	cli.AddDryRun(c, &dryRun)
	return c
}

func (view *featureLevelView) write(w io.Writer, dryRun bool) {
	if dryRun && view.KnownLevel > view.FeatureLevel {
		fmt.Fprintf(w, "feature level %d would become %d; nothing was done\n", view.FeatureLevel, view.KnownLevel)
	} else {
		fmt.Fprintf(w, "feature level %d, the highest that all nodes know\n", view.FeatureLevel)
	}
	if len(view.OlderNodes) > 0 {
		fmt.Fprintf(w,
			"older builds run on %s: upgrade them first for a higher one\n",
			cliout.Printable(strings.Join(view.OlderNodes, ", ")),
		)
	}
	if len(view.UnreachableNodes) > 0 {
		fmt.Fprintf(w,
			"no answer from %s: upgrade them before they start again\n",
			cliout.Printable(strings.Join(view.UnreachableNodes, ", ")),
		)
	}
}
