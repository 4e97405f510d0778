package region

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cluster/wait"
	"meridian/cmd/meridian/internal/cli"
)

// changeLimit bounds the wait for the leader to do what was decided.
const changeLimit = time.Minute

// roleView is what a node has become.
type roleView struct {
	ID     string `json:"id"`
	Role   string `json:"role"` // leader, voter, non-voter, removed
	DryRun bool   `json:"dry_run,omitempty"`
	cli.Answered
}

func newPromoteCommand(v *cli.Verb) *cobra.Command {
	return roleCommand(v, "voter", "a voter", &cobra.Command{
		Use:   "promote NODE",
		Short: "Make a non-voter a voter",
		Long: `Makes a voter of a node that joined or was demoted as a non-voter. Other joiners need no
command: the leader promotes them once they have kept up for 10 s.`,
	})
}

func newDemoteCommand(v *cli.Verb) *cobra.Command {
	return roleCommand(v, "non-voter", "a non-voter", &cobra.Command{
		Use:   "demote NODE",
		Short: "Make a voter a non-voter",
		Long: `The node goes on answering every call, but does not count for the majority until it is
promoted. Refused if that would cost the majority. A leader hands over first.`,
	})
}

func newRemoveCommand(v *cli.Verb) *cobra.Command {
	return roleCommand(v, "removed", "removed", &cobra.Command{
		Use:   "remove NODE",
		Short: "Take a node out of the region for good",
		Long: `Removes a node, running or lost. Refused if that would cost the majority. A leader hands
over first. The node ends and does not start again, and its id is never used again.
On a terminal the id has to be typed once more.

Its host keeps the data and the root key: wipe it, or bring it back with
"meridian join TOKEN --rejoin".`,
	})
}

func roleCommand(v *cli.Verb, role, words string, c *cobra.Command) *cobra.Command {
	var flags cli.ConfirmFlags
	c.Args, c.Example = cobra.ExactArgs(1), "  meridian cluster "+c.Name()+" hz-3"
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) (err error) {
		view := roleView{ID: args[0], Role: role, DryRun: flags.DryRun}
		params := flags.Params(map[string]string{"NodeId": view.ID, "Role": role})
		if role == "removed" && !flags.DryRun && !s.Explain {
			s, err = beforeRemoval(ctx, s, protocol.ActionSetNodeRole, params, !flags.Yes && cli.IsTerminal(s.In))
			if err != nil {
				return err
			}
			defer s.Client.Close()
		}
		var all *cli.Members
		view.Answered, err = change(ctx, s, protocol.ActionSetNodeRole, params, flags.DryRun, nil)
		if err == nil {
			all, err = awaitRole(ctx, s, view.ID, role)
		}
		return result(s, err, view, view.ID+" would be "+words, func(w io.Writer) { fmt.Fprintf(w, "%s is %s; %s\n", view.ID, words, majorityOf(all)) })
	})
	cli.AddDryRun(c, &flags.DryRun)
	if role == "removed" {
		addRemovalFlags(c, &flags)
	}
	return c
}

func addRemovalFlags(c *cobra.Command, flags *cli.ConfirmFlags) {
	c.Flags().BoolVarP(&flags.Yes, "yes", "y", false, "do not ask")
	c.Flags().StringVar(&flags.Reason, "reason", "", "`TEXT` that says why, for the record")
}

// beforeRemoval asks whoever sits there, and returns a session that goes on when the node has ended.
func beforeRemoval(ctx context.Context, s *cli.Session, action string, params map[string]string, ask bool) (*cli.Session, error) {
	id := params["NodeId"]
	all, err := s.Members(ctx)
	if err == nil && ask {
		_, err = change(ctx, s, action, params, true, nil)
		if errors.Is(err, errWould) {
			fmt.Fprintf(s.Err, "Now %s. %s can come back only under a new id.\n", majorityOf(all), id)
			err = s.WantTyped(id, "remove it")
		}
	}
	if err != nil {
		return nil, err
	}
	endpoints := slices.Clone(s.Target.Endpoints)
	for _, m := range all.Nodes {
		if m.ID != id && strings.HasPrefix(m.Endpoint, "https:") {
			endpoints = append(endpoints, m.Endpoint)
		}
	}
	return s.At(endpoints...)
}

// awaitRole waits until the leader has done what was decided.
func awaitRole(ctx context.Context, s *cli.Session, id, role string) (*cli.Members, error) {
	for end := time.Now().Add(changeLimit); ; {
		all, err := s.Members(ctx)
		m := all.Find(id)
		if err == nil && (cmp.Or(m.Role, "removed") == role || m.Role == "leader" && role == "voter") {
			return all, nil
		}
		if time.Now().After(end) || wait.Sleep(ctx, 200*time.Millisecond, nil) != nil {
			why := cmp.Or(err, fmt.Errorf("%s %s", id, cmp.Or(m.Pending, "has been given another role since")))
			return nil, cli.Fail(cli.ExitUnavailable, fmt.Errorf("it is decided and goes on by itself, as `meridian cluster status` will show, but was not seen to end: %v", why))
		}
	}
}

func newTransferCommand(v *cli.Verb) *cobra.Command {
	view := roleView{Role: "leader"}
	c := &cobra.Command{
		Use:     "transfer-leader [NODE]",
		Short:   "Have another voter lead",
		Long:    "Hands leadership to a voter, to any other if none is named. No call fails; writes wait for a moment.",
		Example: "  meridian cluster transfer-leader hz-2",
		Args:    cobra.MaximumNArgs(1),
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) (err error) {
		answer := struct{ NodeId string }{strings.Join(args, "")}
		view.Answered, err = change(ctx, s, protocol.ActionTransferLeadership, map[string]string{"NodeId": answer.NodeId}, view.DryRun, &answer)
		view.ID = answer.NodeId
		return result(s, err, view, cmp.Or(view.ID, "another voter")+" would lead", func(w io.Writer) { fmt.Fprintln(w, view.ID, "leads") })
	})
	cli.AddDryRun(c, &view.DryRun)
	return c
}
