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
		Use:   "drill FILE",
		Short: "Restore a backup on a scratch node, use every key, and leave nothing",
		Long: `Checks and restores the backup in a temporary folder, starts a node on loopback, and through
its API encrypts and decrypts with each key, or signs and verifies; keys that are out of use
are enabled for that. The node calls nobody, so this may run beside the region.`,
		Example: "  meridian backup drill hz.backup --root-key root.key",
	}, func(ctx context.Context, o *offlineBackup) error {
		ctx, stop := process.Interruptible(ctx)
		defer stop()
		view, err := drill(ctx, o, cmp.Or(scratch, os.TempDir()))
		if err != nil {
			return backupfile.BackupError(o.file.Name, cmp.Or(ctx.Err(), err))
		}
		if o.checked.Roster.Api == nil {
			fmt.Fprintln(o.Err, "! The API's authority is not in the backup. For clients to go on after a restore, "+
				"keep it or a certificate of it (--api-cert), or: meridian cluster authority import")
		}
		return o.Value(view, view.write)
	})
	c.Flags().StringVar(&scratch, "scratch", "", "`FOLDER` with room for three times the backup (default: TMPDIR)")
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
	o.Hint("The node serves; now each key is used.")
	view.keyUseCounts, err = exerciseKeys(ctx, s)
	view.Backup = o.view()
	view.Restore = readyAt.Sub(o.start).Seconds()
	view.Use = time.Since(readyAt).Seconds()
	return view, err
}

func (v drillView) write(w io.Writer) {
	used := fmt.Sprintf("in %.1f s: %s decrypted, %s signed", v.Use, cliout.FormatNumber(v.Decrypted), cliout.FormatNumber(v.Signed))
	if v.WithoutMaterial > 0 {
		used += ", " + cliout.FormatNumber(v.WithoutMaterial) + " without material"
	}
	fmt.Fprintln(w, v.Backup.summary("passed the drill"))
	cliout.Fields(w,
		"restored", fmt.Sprintf("in %.1f s, until the node served", v.Restore),
		"keys used", used,
		"stale", v.Backup.staleWarning(),
	)
}
