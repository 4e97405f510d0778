package keyring

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// statusView is the result of `meridian seal status`.
type statusView struct {
	kms.KeyringReport
	NextSteps []string `json:"next_steps,omitempty"` // with --key: the steps after which no key opens its material
	// RegionsToCheck is set with --key, for a key that is destroyed or has been replicated. It lists the known regions
	// that the key does not list. The region keeps no record of whether they have or had a copy.
	RegionsToCheck []string `json:"regions_to_check,omitempty"`
}

func newStatusCommand() *cobra.Command {
	var v cli.APICommand
	var keyID string
	c := &cobra.Command{
		Use:   "status",
		Short: "Show who opens the keyring, or a destroyed key",
		Long: `Shows the current and former holders of the keyring, each node's key, and a running
rotation.

The column ERASED UNTIL shows a time for each holder. If a key was destroyed before
that time, the holder cannot decrypt the key's material, even from an old log,
snapshot or backup.

With --key, shows which holders can still open a destroyed key, and what to do
until none can. That covers only this region, so the command also names the other
regions to check. If the region has no record of the key, the exit code is 3.`,
		Example: `  meridian seal status
  meridian seal status --key 0d24e5a6-8f0b-4c7e-9a51-3b6f1c2d7e90`,
		Args: cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		if _, ok := crypto.ParseKeyID(keyID); c.Flags().Changed("key") && !ok {
			return clierr.UsageError("--key needs the id of a key, because a destroyed key has no alias: " +
				"meridian audit search finds it")
		}
		report, err := s.DescribeKeyring(ctx, keyID)
		if err != nil {
			return err
		}
		view := statusView{KeyringReport: *report}
		if view.Key == nil {
			return s.Value(view, func(w io.Writer) { view.writeKeyring(w, s.Printer) })
		}
		if view.Key.Stage == protocol.KeyUnknown {
			return clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
				"%s has no record of a key %s, existing or destroyed: check the id and the region", view.Region, keyID))
		}
		if err := view.findRegionsToCheck(ctx, s); err != nil {
			return err
		}
		view.NextSteps = erasureSteps(&view.Keyring, view.Key.Erasure)
		return s.Value(view, func(w io.Writer) { view.writeKey(w, s.Printer) })
	})
	v.AddTo(c)
	c.Flags().StringVar(&keyID, "key", "", "show who can still open the destroyed key with this `ID`")
	return c
}

func (view *statusView) writeKeyring(w io.Writer, p *cliout.Printer) {
	k := &view.Keyring
	holders := slices.Concat(k.Holders, k.FormerHolders)
	if p.Quiet {
		writeHolders(w, p, k.Holders)
		return
	}
	cliout.Fields(w, "region", view.Region, "keyring", keyringText(k),
		"rotation", rotationText(k), "backup", backupText(k))
	fmt.Fprintln(w)
	writeHolders(w, p, holders)
	fmt.Fprintln(w)
	var rows [][]string
	for _, node := range k.Nodes {
		status := cmp.Or(node.Status, new(protocol.KeyringStatus))
		onPath := ""
		if h := status.PathHolder; h != nil && h.Removed.IsZero() {
			onPath = h.Name
		} else if h != nil {
			onPath = h.Name + " (removed)"
		}
		state := "ok"
		if problem := nodeProblem(node); problem != "" {
			state = "! " + problem
		}
		rows = append(rows, cells(node.NodeID, status.NodeKeyID, status.Provider, onPath, state))
	}
	p.Table(w, []string{"NODE", "NODE KEY", "PROVIDER", "AT SEAL.PATH", "STATE"}, rows)
}

func keyringText(k *protocol.Keyring) string {
	switch {
	case k.Generation == 0:
		return "only the root key opens it; the first meridian seal rotate or seal add gives each node a key"
	case k.OldestKEK == k.CurrentKEK:
		return fmt.Sprintf("generation %d, KEK %d", k.Generation, k.CurrentKEK)
	}
	return fmt.Sprintf("generation %d, KEKs %d to %d", k.Generation, k.OldestKEK, k.CurrentKEK)
}

func rotationText(k *protocol.Keyring) string {
	switch r := k.Rotation; {
	case r != nil && r.Total > 0:
		return fmt.Sprintf("running since %s, %s; %s of about %s secrets are done", cliout.FormatTime(r.Started),
			kms.RotationText(r), cliout.FormatNumber(r.Done), cliout.FormatNumber(max(r.Done, r.Total)))
	case r != nil:
		return fmt.Sprintf("running since %s, %s", cliout.FormatTime(r.Started), kms.RotationText(r))
	case k.Rotated.IsZero():
		return "none so far"
	}
	return "the last one ended at " + cliout.FormatTime(k.Rotated)
}

func backupText(k *protocol.Keyring) string {
	if !k.BackupsScheduled {
		return "not scheduled on any responding node (backups.to)"
	}
	return backupProgress(k).text
}

// nodeProblem describes a problem with a node's keys, or returns "".
func nodeProblem(node protocol.NodeKeyReport) string {
	switch s := node.Status; {
	case !node.Responded:
		return "no response"
	case s == nil && node.SealError != "":
		return "sealed: " + node.SealError
	case s == nil:
		return "no report: the node is sealed"
	case s.NodeKeyError != "":
		return "the node key fails: " + s.NodeKeyError
	}
	return ""
}

func writeHolders(w io.Writer, p *cliout.Printer, holders []protocol.KeyHolder) {
	var rows [][]string
	for _, h := range holders {
		rows = append(rows,
			cells(h.Name, string(h.Kind), h.KeyID, timeCell(h.ErasedUntil), timeCell(h.Proved), timeCell(h.Removed)))
	}
	p.Table(w, []string{"HOLDER", "KIND", "KEY", "ERASED UNTIL", "LAST PROVED", "REMOVED"}, rows)
}

// cells returns a table row with a dash for each empty value.
func cells(values ...string) []string {
	for i, value := range values {
		values[i] = cliout.Printable(cmp.Or(value, "–"))
	}
	return values
}

func timeCell(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return cliout.FormatTime(t)
}

func holderText(h protocol.KeyHolder) string {
	return fmt.Sprintf("%s (%s key %s)", h.Name, h.Kind, h.KeyID)
}
