package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/backupfile"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
)

type drillView struct {
	Backup  backupView `json:"backup"`
	Restore float64    `json:"restore_seconds"` // until the node served
	Use     float64    `json:"use_seconds"`
	keyUseCounts
}

func newDrillCommand() *cobra.Command {
	var scratch string
	c := offlineCommand(&cobra.Command{
		Use:   "drill BACKUP",
		Short: "Test a backup by restoring it to a temporary node and using every key",
		Long: `Checks the backup, restores it into a temporary directory and starts a node on the
loopback interface. Through that node's API it uses every key: it encrypts and
decrypts, signs and verifies, computes a MAC, or derives a shared secret. Keys
that are not enabled are enabled for the test. The node makes no outgoing
connections, so a drill is safe while the region is running. The temporary files
are removed afterwards. If BACKUP is a directory, its newest backup is tested.

A drill keeps the backup's key holders and calls no provider for its node. If a
real restore needs more than the given key, the result says so, as for "meridian
backup check".`,
		Example: "  meridian backup drill hz.backup --root-key root.key",
	}, func(ctx context.Context, o *offlineBackup) error {
		ctx, stop := process.Interruptible(ctx)
		defer stop()
		view, err := drill(ctx, o, cmp.Or(scratch, os.TempDir()))
		if err != nil {
			return backupfile.BackupError(o.file.Name, cmp.Or(ctx.Err(), err))
		}
		if o.checked.Roster.Api == nil {
			fmt.Fprintln(o.Err, "! The API's CA is not in the backup. For clients to keep working after a restore, "+
				"keep the CA or a certificate that it issued (--api-cert), or run: meridian cluster authority import")
		}
		return o.Value(view, view.write)
	})
	c.Flags().StringVar(&scratch, "scratch", "", "`DIR` for temporary files, with free space for three times the "+
		"backup's size (default: TMPDIR)")
	return c
}

// drill restores the backup on a scratch node under parentDir, exercises every key, and removes the node.
func drill(ctx context.Context, o *offlineBackup, parentDir string) (view drillView, err error) {
	s := new(scratchNode)
	defer func() { err = errors.Join(err, s.remove()) }()
	if err := s.start(ctx, o, parentDir); err != nil {
		return view, err
	}
	readyAt := time.Now()
	o.Hint("The node is serving; testing each key.")
	view.keyUseCounts, err = exerciseKeys(ctx, s)
	view.Backup = o.view()
	view.Restore = readyAt.Sub(o.start).Seconds()
	view.Use = time.Since(readyAt).Seconds()
	return view, err
}

func (v drillView) write(w io.Writer) {
	used := fmt.Sprintf("in %.1f s: %s decrypted, %s signed", v.Use, cliout.FormatNumber(v.Decrypted), cliout.FormatNumber(v.Signed))
	if v.ComputedMAC > 0 {
		used += ", " + cliout.FormatNumber(v.ComputedMAC) + " computed a MAC"
	}
	if v.DerivedSecret > 0 {
		used += ", " + cliout.FormatNumber(v.DerivedSecret) + " derived a shared secret"
	}
	if v.WithoutMaterial > 0 {
		used += ", " + cliout.FormatNumber(v.WithoutMaterial) + " without key material"
	}
	fmt.Fprintln(w, v.Backup.summary("passed the drill"))
	cliout.Fields(w,
		"restored", fmt.Sprintf("in %.1f s, until the node was serving", v.Restore),
		"keys used", used,
		"stale", v.Backup.staleWarning(),
	)
}
