package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"meridian/cluster"
	"meridian/cmd/meridian/internal/cli"
)

// successorView is the node of a region that was restored or recovered.
type successorView struct {
	nodeView
	DryRun     bool                `json:"dry_run"`
	Holdings   []cluster.Holding   `json:"holdings,omitempty"` // of recover
	Succession *cluster.Succession `json:"succession,omitempty"`
}

// foretell ends a dry run.
func (h *host) foretell(view successorView) error {
	view.nodeView = h.view()
	view.DryRun = true
	view.Started = false
	return cmp.Or(h.Value(view, func(w io.Writer) {
		fmt.Fprintf(w, "%s would be the only node of %s. Nothing was changed.\n", view.Node, view.Region)
		if view.Succession != nil {
			writeSuccession(w, view.Succession)
		}
	}), errDryRun)
}

// tell says what has come back and what has not, and makes the token where the node runs.
func (h *host) tell(ctx context.Context, s *cli.Session, view successorView) (err error) {
	view.nodeView = h.view()
	view.Succession, err = cluster.Untold(h.node.Node.Data)
	if view.Succession == nil || err != nil {
		return cmp.Or(err, errors.New("another command has finished this meanwhile: look at `meridian status`"))
	}
	next := "Start it with: " + h.startLine() + "\nFor other hosts to join: meridian cluster token --uses 2"
	if s != nil {
		view.Token, err = inviteTwo(ctx, s)
		if err != nil {
			view.Problems = []string{"There is no token: " + err.Error()} // which must not end a node that serves
			next = "! " + cli.Printable(view.Problems[0]) + "\nOnce that is mended: meridian cluster token --uses 2"
		} else {
			next = "On two more hosts, within 15 minutes, with --address HOST behind it, or --rejoin where one has a node:\n\nmeridian join " + view.Token
		}
	}
	err = h.Value(view, func(w io.Writer) {
		if h.Quiet {
			writeSuccession(h.Err, view.Succession) // nothing comes back to life silently
			fmt.Fprintln(w, cmp.Or(view.Token, view.Config))
			return
		}
		view.write(w, h.dir)
		writeSuccession(w, view.Succession)
		if view.FormerData != "" {
			fmt.Fprintln(w, "! Remove the old data once all is well: keys that are destroyed from now on would live on in it.")
		}
		fmt.Fprintf(w, "\n%s\n", next)
	})
	if err != nil {
		return err
	}
	return cluster.Told(h.node.Node.Data)
}

func writeSuccession(w io.Writer, s *cluster.Succession) {
	fmt.Fprintf(w, "\nIt has %s, and every write up to %s (index %d).\n", cli.Counted(s.Keys, "key", "keys"), cli.Moment(s.Complete), s.Index)
	list(w, "Destroyed since, and taken out", s.Destroyed)
	list(w, "Disabled since, or to be deleted, and back as disabled", s.Disabled)
	list(w, "Back without their imported material, which was deleted since", s.WithoutMaterial)
	list(w, "Users and access keys that were out of use since, and stay so", lockoutLines(s))
	list(w, "! Their deletion was cancelled since; back as disabled (meridian key enable KEY)", s.Cancelled)
	list(w, "! To be destroyed, unless you cancel that (meridian key undelete KEY)", deletionLines(s))
	list(w, "! Changed since, and now back as they were; repeat these changes", differenceLines(s))
	list(w, "Trusted regions and CAs from now on; if you untrusted or replaced any since, do so again", trustLines(s))
	fmt.Fprintln(w, "! Keys and versions that were made later are lost, with what was encrypted under them. All else is as it was then.")
	fmt.Fprintf(w, "! It cannot know what was destroyed or disabled after %s: such keys are in use again, and so are such users and access keys.\n", cli.Moment(s.Known))
	fmt.Fprintf(w, "! Policies, of users and of keys, are as of %s: rights that were taken away later are back.\n", cli.Moment(s.Complete))
	if len(s.Former) > 0 {
		fmt.Fprintf(w, "! Refused from now on: %s. Keep them stopped, for a majority of them would serve as a second region.\n", strings.Join(s.Former, ", "))
	}
	for _, warning := range s.Warnings {
		fmt.Fprintln(w, "!", cli.Printable(warning))
	}
}

func list[T any](w io.Writer, heading string, items []T) {
	for i, item := range items {
		if i == 0 {
			fmt.Fprintf(w, "%s:\n", heading)
		}
		fmt.Fprintln(w, " ", item)
	}
}

func differenceLines(s *cluster.Succession) (lines []string) {
	for _, d := range s.Differences {
		line := fmt.Sprintf("%s %s: now %s, later %s", d.Kind, d.Name, cmp.Or(d.Backup, "LOST"), cmp.Or(d.Region, "removed"))
		lines = append(lines, cli.Printable(line))
	}
	return lines
}

func trustLines(s *cluster.Succession) (lines []string) {
	for _, item := range s.Trust {
		lines = append(lines, cli.Printable(item.Kind+" "+item.Name+": "+item.Value))
	}
	return lines
}

func lockoutLines(s *cluster.Succession) (lines []string) {
	for _, l := range s.Lockouts {
		if l.Fate != "" {
			lines = append(lines, cli.Printable("user "+l.User+"  "+l.Fate))
		}
		for _, k := range l.AccessKeys {
			lines = append(lines, cli.Printable(k.ID+" of "+l.User+"  "+cmp.Or(k.Fate, "disabled with its user")))
		}
	}
	return lines
}

func deletionLines(s *cluster.Succession) (lines []string) {
	for _, d := range s.Deletions {
		line := d.Key.String() + "  on " + cli.Moment(d.Due)
		if !d.Due.Equal(d.WasDue) {
			line += ", moved from " + cli.Moment(d.WasDue)
		}
		if d.Deleted {
			line += "; deleted already"
		}
		lines = append(lines, line)
	}
	return lines
}
