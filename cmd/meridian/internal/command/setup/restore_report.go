package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"meridian/cluster/backup"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/regionstatus"
)

// restoredNodeView is the output of restore and recover.
type restoredNodeView struct {
	nodeView
	DryRun     bool                 `json:"dry_run"`
	Holdings   []node.MemberLog     `json:"holdings,omitempty"` // recover only
	Succession *node.RecoveryReport `json:"succession,omitempty"`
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

// reportRestored prints what a restore or recover brought back and what is lost, and then removes the pending report
// from the data directory. It fails if there is no such report. If the node is running, it also creates a join token; a
// failure to do so is only printed.
func (h *host) reportRestored(ctx context.Context, s *cli.Session, view restoredNodeView) (err error) {
	view.nodeView = h.view()
	view.Succession, err = node.PendingRecoveryReport(h.node.Node.Data)
	if view.Succession == nil || err != nil {
		return cmp.Or(err, errors.New(
			"another command finished this operation in the meantime: check `meridian status`"))
	}
	next := "Start the node with: " + h.startCommand() + "\nTo let other hosts join: meridian cluster token --uses 2" +
		h.helmAdvice("\nWith the Helm chart, upgrade without maintenance.args instead, and set the join secret")
	if s != nil {
		view.Token, err = createJoinToken(ctx, s)
		if err != nil {
			// not an error: that would stop a node that is serving
			view.Problems = []string{"Could not create a join token: " + ownNodeError(err).Error()}
			next = "! " + cliout.Printable(view.Problems[0]) + "\nFix the cause, then run: " +
				"meridian cluster token --uses 2"
		} else {
			next = "Run this on two more hosts within 15 minutes, adding --address HOST, or --rejoin on a host that " +
				"already has a node:\n\nmeridian join " + view.Token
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
				"! Delete the old data once the region works: it would retain keys that are destroyed from now on.")
		}
		fmt.Fprintf(w, "\n%s\n", next)
	})
	if err != nil {
		return err
	}
	return node.RemoveRecoveryReport(h.node.Node.Data)
}

// helmAdvice returns advice with the page to read, or "" if the node cannot be the chart's, which mounts its root secret.
func (h *host) helmAdvice(advice string) string {
	if h.systemd || !h.isRootSecretInPlace(h.node) {
		return ""
	}
	return advice + ": " + kubernetesPage + "#restore"
}

// printRestoreSummary prints the state that the region is back at, the later revocations that were applied again, and
// what the operator must check.
func printRestoreSummary(w io.Writer, s *node.RecoveryReport) {
	fmt.Fprintf(w, "\nThe region has %s and every write up to %s (index %d).\n",
		cliout.FormatCount(s.Keys, "key", "keys"), cliout.FormatTime(s.Complete), s.Index)
	printList(w, "Keys that were destroyed later, now removed", s.Destroyed)
	printList(w, "Keys that were disabled or scheduled for deletion later, restored as disabled", s.Disabled)
	printList(w, "Keys restored without their imported material, which was deleted later", s.WithoutMaterial)
	printList(w, "Users and access keys that were revoked later and remain revoked", revocationLines(s))
	printList(w, "Trusts that were removed later, or got a new secret, and admit no workload now; add those that you "+
		"need again (meridian user trust add)", revokedTrustLines(s))
	printList(w, "Issuers that were removed later and remain removed", s.RemovedIssuers)
	printList(w, "Grants that were withdrawn later and remain withdrawn", grantLines(s))
	printLockOuts(w, s)
	printList(w,
		"! Keys whose deletion was cancelled later, restored as disabled (meridian key enable KEY)", s.Cancelled)
	printList(w,
		"! Keys that will be destroyed unless you cancel the deletion (meridian key undelete KEY)", deletionLines(s))
	printList(w, "! Later changes that were reverted; repeat these changes", differenceLines(s))
	hasLaterList := s.Known.After(s.Complete) // then the differences above are known to be complete
	if !hasLaterList {
		printList(w, "Trusted regions and CAs now in effect; if you untrusted or replaced any later, do so again",
			trustLines(s))
	}
	printReplicationSteps(w, s)
	printKeyHolders(w, s)
	exception := ""
	if s.Partner != "" || len(s.Unlinked)+len(s.WithoutPrimary)+len(s.HeldElsewhere) > 0 {
		exception = ", unless another region holds them"
	}
	fmt.Fprintf(w, "! Keys and key versions that were created later are lost, along with the data encrypted under "+
		"them%s. Everything else is as it was at that time.\n", exception)
	listed := ""
	keys := len(s.Destroyed) + len(s.Disabled) + len(s.WithoutMaterial)
	if keys+len(s.Lockouts)+len(s.RemovedIssuers)+len(s.WithdrawnGrants)+len(s.PeopleLockedOut) > 0 {
		listed = " The revocations listed above still apply."
	}
	fmt.Fprintf(w, "! Deletions and revocations after %s are unknown: keys, users and access keys that were destroyed "+
		"or disabled after that time are usable again, and so are removed permissions, trusts, issuers and grants. People "+
		"who were locked out after that time can log in again.%s\n", cliout.FormatTime(s.Known), listed)
	if !hasLaterList || len(s.Differences) > 0 {
		fmt.Fprintf(w, "! User and key policies are as of %s: permissions that were revoked later are in effect again.\n",
			cliout.FormatTime(s.Complete))
	}
	if len(s.Former) > 0 {
		fmt.Fprintf(w,
			"! These nodes are now excluded: %s. Keep them stopped until their data is deleted, because a quorum of "+
				"them would serve as a second region.\n", strings.Join(s.Former, ", "))
	}
	for _, warning := range s.Warnings {
		fmt.Fprintln(w, "!", cliout.Printable(warning))
	}
}

// printLockOuts prints the later lock-outs and unlocks. It shortens only the list that needs no action.
func printLockOuts(w io.Writer, s *node.RecoveryReport) {
	const maxKeptLines = 20
	kept := personLines(s.PeopleLockedOut)
	if more := len(kept) - maxKeptLines; more > 0 {
		kept = append(kept[:maxKeptLines], fmt.Sprintf("and %d more (meridian issuer lock-outs ISSUER)", more))
	}
	printList(w, "People who were locked out later and remain locked out", kept)
	unlock := "(meridian issuer unlock ISSUER PERSON)"
	if s.Partner != "" {
		unlock = "only in this region, until a rejoin brings the partner's unlocks " + unlock
	}
	printList(w, "! People who were unlocked later, and are locked out again "+unlock, personLines(s.PeopleLockedOutAgain))
	printList(w, "! People who were locked out of an issuer that is lost; if you add it again, lock them out before you "+
		"add a trust (meridian issuer lock-out ISSUER PERSON...)", personLines(s.PeopleOfLostIssuers))
}

// printKeyHolders prints the keys that open the region from now on, unless it has a single root key.
func printKeyHolders(w io.Writer, s *node.RecoveryReport) {
	var lines []string
	for _, h := range s.KeyHolders {
		lines = append(lines, cliout.Printable(fmt.Sprintf("%s  %s key %s", h.Name, h.Kind, h.KeyID)))
	}
	printList(w, "Key holders that stay, besides the node's new key; make sure that you have one of them", lines)
	if len(lines) > 0 {
		fmt.Fprintln(w, "A rotation of the keyring runs once the node serves (meridian seal status).")
	}
}

// printReplicationSteps prints what the operator must do before keys replicate again.
func printReplicationSteps(w io.Writer, s *node.RecoveryReport) {
	heldElsewhere := "! Keys that only other regions hold; "
	if s.Partner != "" {
		fmt.Fprintf(w, "! The region is paired with %s, and serves no paired user yet. %s. See %s\n",
			s.Partner, regionstatus.RestoredPairAdvice(s.Partner), protocol.LostRegionPage)
		heldElsewhere += "the paired ones return with the rejoin. As for the others, "
	}
	printList(w, "! The links with these regions are gone, so no key replicates; link each again "+
		"(meridian region trust - --both --replicas --create-user)", s.Unlinked)
	printList(w, "! Keys that have no primary region and do not rotate; after linking, promote the region that has "+
		"their latest changes (there: meridian key promote KEY)", s.WithoutPrimary)
	printList(w, heldElsewhere+"after linking, they return from their primary region. If that "+
		"was this region, promote another one (there: meridian key promote KEY)", s.HeldElsewhere)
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

func differenceLines(s *node.RecoveryReport) (lines []string) {
	for _, d := range s.Differences {
		line := fmt.Sprintf("%s %s: now %s, later %s",
			d.Kind, d.Name, cmp.Or(d.Backup, "LOST"), cmp.Or(d.Region, "removed"))
		if d.Kind == "policy" && d.Region == "" {
			line = fmt.Sprintf("policy %q: deleted after the backup, now back at %s", d.Name, d.Backup)
		}
		lines = append(lines, cliout.Printable(line))
	}
	return lines
}

func trustLines(s *node.RecoveryReport) (lines []string) {
	for _, item := range s.Trust {
		lines = append(lines, cliout.Printable(item.Kind+" "+item.Name+": "+item.Value))
	}
	return lines
}

func revocationLines(s *node.RecoveryReport) (lines []string) {
	for _, l := range s.Lockouts {
		if l.Fate != "" {
			lines = append(lines, cliout.Printable("user "+l.User+"  "+l.Fate))
		}
		for _, k := range l.AccessKeys {
			if k.Subject == "" {
				lines = append(lines, cliout.Printable(k.ID+" of "+l.User+"  "+cmp.Or(k.Fate, "disabled with its user")))
			}
		}
	}
	return lines
}

// revokedTrustLines lists the trusts that the restore has revoked. It leaves out those that only their user's revocation
// affects.
func revokedTrustLines(s *node.RecoveryReport) (lines []string) {
	for _, l := range s.Lockouts {
		for _, k := range l.AccessKeys {
			if k.Subject != "" && k.Fate != "" {
				trust := strings.TrimSuffix(k.Subject+" with "+k.Claims, " with ")
				lines = append(lines, cliout.Printable(trust+" of user "+l.User))
			}
		}
	}
	return lines
}

func grantLines(s *node.RecoveryReport) (lines []string) {
	for _, g := range s.WithdrawnGrants {
		lines = append(lines, cliout.Printable(g.Grant+" of user "+g.User))
	}
	return lines
}

func personLines(people []backup.Person) (lines []string) {
	for _, p := range people {
		lines = append(lines, cliout.Printable(p.Person+" of issuer "+p.Issuer))
	}
	return lines
}

func deletionLines(s *node.RecoveryReport) (lines []string) {
	for _, d := range s.Deletions {
		line := d.Key.String() + "  on " + cliout.FormatTime(d.Due)
		if !d.Due.Equal(d.WasDue) {
			line += ", rescheduled from " + cliout.FormatTime(d.WasDue)
		}
		if d.Deleted {
			line += "; already deleted"
		}
		lines = append(lines, line)
	}
	return lines
}
