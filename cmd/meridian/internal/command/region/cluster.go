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
)

// NewClusterCommand is `meridian cluster`.
func NewClusterCommand() *cobra.Command {
	v := &cli.Verb{}
	c := &cobra.Command{
		Use:   "cluster",
		Short: "The nodes of a region: who they are, their certificates and builds",
	}
	v.AddTo(c)
	c.AddCommand(
		newMembersCommand(v), newTokenCommand(v), newPromoteCommand(v), newDemoteCommand(v), newRemoveCommand(v), newRevokeCommand(v), newTransferCommand(v),
		newRenewCommand(v), newAuthorityCommand(v), newClusterUpgradeCommand(v),
	)
	return c
}

// errWould is what a dry run comes to that found nothing wrong.
var errWould = errors.New("it would be done")

// change calls an action that changes the members. Errors besides the call's: errWould, cli.ErrExplained.
func change(ctx context.Context, s *cli.Session, action string, params map[string]string, dryRun bool, out any) (cli.Answered, error) {
	params["DryRun"] = strconv.FormatBool(dryRun)
	resp, err := s.CallOwn(ctx, action, params, out)
	if refused, ok := errors.AsType[*client.Error](err); ok && refused.Code == protocol.CodeDryRunOperationError {
		err = errWould
	} else if err == nil && s.Explain {
		err = cli.ErrExplained
	}
	return cli.AnsweredBy(resp), err
}

// result ends a verb after change: with its error, with what it would have done, or with what it has.
func result(s *cli.Session, err error, view any, would string, done func(io.Writer)) error {
	if errors.Is(err, errWould) {
		err = nil
		done = func(w io.Writer) { fmt.Fprintln(w, would+"; nothing was done") }
	}
	if err != nil {
		return err
	}
	return s.Value(view, done)
}

// levelView is what a region and its nodes know of feature levels.
type levelView struct {
	FeatureLevel int      `json:"feature_level"` // of the region
	KnownLevel   int      `json:"known_level"`   // the highest that all nodes know which answered
	OlderNodes   []string `json:"older_nodes"`   // that have to be upgraded before the newest level
	SilentNodes  []string `json:"silent_nodes"`  // that did not answer
	cli.Answered
}

func newClusterUpgradeCommand(v *cli.Verb) *cobra.Command {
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
		var answer struct {
			FeatureLevel, KnownLevel int
			OlderNodes, SilentNodes  nodes
		}
		resp, err := s.CallOwn(ctx, action, nil, &answer)
		if err != nil || s.Explain {
			return err
		}
		view := levelView{answer.FeatureLevel, answer.KnownLevel, answer.OlderNodes.NodeId, answer.SilentNodes.NodeId, cli.AnsweredBy(resp)}
		return s.Value(view, func(w io.Writer) { view.write(w, dryRun) })
	})
	cli.AddDryRun(c, &dryRun)
	return c
}

func (view *levelView) write(w io.Writer, dryRun bool) {
	if dryRun && view.KnownLevel > view.FeatureLevel {
		fmt.Fprintf(w, "feature level %d would become %d; nothing was done\n", view.FeatureLevel, view.KnownLevel)
	} else {
		fmt.Fprintf(w, "feature level %d, the highest that all nodes know\n", view.FeatureLevel)
	}
	if len(view.OlderNodes) > 0 {
		fmt.Fprintf(w, "older builds run on %s: upgrade them first for a higher one\n", cli.Printable(strings.Join(view.OlderNodes, ", ")))
	}
	if len(view.SilentNodes) > 0 {
		fmt.Fprintf(w, "no answer from %s: upgrade them before they start again\n", cli.Printable(strings.Join(view.SilentNodes, ", ")))
	}
}
