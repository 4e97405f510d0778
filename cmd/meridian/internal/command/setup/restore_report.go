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
	"meridian/cmd/meridian/internal/cli/cliout"
)

// restoredNodeView is the output of restore and recover.
type restoredNodeView struct {
	nodeView
	DryRun     bool                    `json:"dry_run"`
	Holdings   []cluster.MemberLog     `json:"holdings,omitempty"` // recover only
	Succession *cluster.RecoveryReport `json:"succession,omitempty"`
}

// printDryRun prints what a restore or recover would do, and returns errDryRun.
func (h *host) printDryRun(view restoredNodeView) error {
	view.nodeView = h.view()
	view.DryRun = true
	view.Started = false
	return cmp.Or(h.Value(view, func(w io.Writer) {
		fmt.Fprintf(w, "%s would be the only node of %s. Nothing was changed.\n", view.Node, view.Region)
		if view.Succession != nil {
			printRestoreSummary(w, view.Succession)
		}
	}), errDryRun)
}

// reportRestored prints what a restore or recover brought back and what is lost, and then marks the operation as
// reported in the data directory. If the node is running, it also creates a join token.
func (h *host) reportRestored(ctx context.Context, s *cli.Session, view restoredNodeView) (err error) {
	view.nodeView = h.view()
	view.Succession, err = cluster.PendingRecoveryReport(h.node.Node.Data)
	if view.Succession == nil || err != nil {
		return cmp.Or(err, errors.New("another command has finished this meanwhile: look at `meridian status`"))
	}
	next := "Start it with: " + h.startCommand() + "\nFor other hosts to join: meridian cluster token --uses 2"
	if s != nil {
		view.Token, err = createJoinToken(ctx, s)
		if err != nil {
			// not an error: that would stop a node that is serving
			view.Problems = []string{"There is no token: " + err.Error()}
			next = "! " + cliout.Printable(view.Problems[0]) + "\nOnce that is mended: meridian cluster token --uses 2"
		} else {
			next = "On two more hosts, within 15 minutes, with --address HOST behind it, " +
				"or --rejoin where one has a node:\n\nmeridian join " + view.Token
		}
	}
	err = h.Value(view, func(w io.Writer) {
		if h.Quiet {
			// even with --quiet, since revoked keys may be usable again
			printRestoreSummary(h.Err, view.Succession)
			fmt.Fprintln(w, cmp.Or(view.Token, view.Config))
			return
		}
		view.write(w, h.dir)
		printRestoreSummary(w, view.Succession)
		if view.FormerData != "" {
			fmt.Fprintln(w,
				"! Remove the old data once all is well: keys that are destroyed from now on would live on in it.")
		}
		fmt.Fprintf(w, "\n%s\n", next)
	})
	if err != nil {
		return err
	}
	return cluster.RemoveRecoveryReport(h.node.Node.Data)
}

// printRestoreSummary prints the state that the region is back at, the later revocations that were applied again, and
// what the operator must check.
func printRestoreSummary(w io.Writer, s *cluster.RecoveryReport) {
	fmt.Fprintf(w, "\nIt has %s, and every write up to %s (index %d).\n",
		cliout.FormatCount(s.Keys, "key", "keys"), cliout.FormatTime(s.Complete), s.Index)
	printList(w, "Destroyed since, and taken out", s.Destroyed)
	printList(w, "Disabled since, or to be deleted, and back as disabled", s.Disabled)
	printList(w, "Back without their imported material, which was deleted since", s.WithoutMaterial)
	printList(w, "Users and access keys that were out of use since, and stay so", revocationLines(s))
	printList(w, "! Their deletion was cancelled since; back as disabled (meridian key enable KEY)", s.Cancelled)
	printList(w, "! To be destroyed, unless you cancel that (meridian key undelete KEY)", deletionLines(s))
	printList(w, "! Changed since, and now back as they were; repeat these changes", differenceLines(s))
	printList(w, "Trusted regions and CAs from now on; if you untrusted or replaced any since, do so again",
		trustLines(s))
	fmt.Fprintln(w, "! Keys and versions that were made later are lost, with what was encrypted under them. "+
		"All else is as it was then.")
	fmt.Fprintf(w, "! It cannot know what was destroyed or disabled after %s: "+
		"such keys are in use again, and so are such users and access keys.\n", cliout.FormatTime(s.Known))
	fmt.Fprintf(w, "! Policies, of users and of keys, are as of %s: rights that were taken away later are back.\n",
		cliout.FormatTime(s.Complete))
	if len(s.Former) > 0 {
		fmt.Fprintf(w, "! Refused from now on: %s. "+
			"Keep them stopped, for a majority of them would serve as a second region.\n", strings.Join(s.Former, ", "))
	}
	for _, warning := range s.Warnings {
		fmt.Fprintln(w, "!", cliout.Printable(warning))
	}
}

// printList prints the items under a heading, or nothing if there are no items.
func printList[T any](w io.Writer, heading string, items []T) {
	for i, item := range items {
		if i == 0 {
			fmt.Fprintf(w, "%s:\n", heading)
		}
		fmt.Fprintln(w, " ", item)
	}
}

func differenceLines(s *cluster.RecoveryReport) (lines []string) {
	for _, d := range s.Differences {
		line := fmt.Sprintf("%s %s: now %s, later %s",
			d.Kind, d.Name, cmp.Or(d.Backup, "LOST"), cmp.Or(d.Region, "removed"))
		lines = append(lines, cliout.Printable(line))
	}
	return lines
}

func trustLines(s *cluster.RecoveryReport) (lines []string) {
	for _, item := range s.Trust {
		lines = append(lines, cliout.Printable(item.Kind+" "+item.Name+": "+item.Value))
	}
	return lines
}

func revocationLines(s *cluster.RecoveryReport) (lines []string) {
	for _, l := range s.Lockouts {
		if l.Fate != "" {
			lines = append(lines, cliout.Printable("user "+l.User+"  "+l.Fate))
		}
		for _, k := range l.AccessKeys {
			lines = append(lines, cliout.Printable(k.ID+" of "+l.User+"  "+cmp.Or(k.Fate, "disabled with its user")))
		}
	}
	return lines
}

func deletionLines(s *cluster.RecoveryReport) (lines []string) {
	for _, d := range s.Deletions {
		line := d.Key.String() + "  on " + cliout.FormatTime(d.Due)
		if !d.Due.Equal(d.WasDue) {
			line += ", moved from " + cliout.FormatTime(d.WasDue)
		}
		if d.Deleted {
			line += "; deleted already"
		}
		lines = append(lines, line)
	}
	return lines
}
