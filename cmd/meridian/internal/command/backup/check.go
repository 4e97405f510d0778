package backup

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/cli/backupfile"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// offlineBackup is an opened and verified backup, for the commands that work without a server.
type offlineBackup struct {
	*cliout.Printer
	file    *backupfile.Backup
	checked *backup.Checked
	start   time.Time
	needs   []restoreNeed
}

// offlineCommand completes c as a command that opens and verifies the backup in its argument and then calls run. It
// adds the output flags, --root-key and --destroyed. The backup is closed when run returns.
func offlineCommand(c *cobra.Command, run func(context.Context, *offlineBackup) error) *cobra.Command {
	var (
		output             cliout.PrinterFlags
		rootKey, destroyed string
	)
	output.AddTo(c)
	c.Flags().StringVar(&rootKey, "root-key", "",
		"`FILE` with a key that opens the backup, or - for stdin (default: the keys of this host's node)")
	c.Flags().StringVar(&destroyed, "destroyed", "",
		"`FILE` with the list of destroyed keys, or none (default: the list in BACKUP, if that is a directory)")
	c.Args = cobra.ExactArgs(1)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if err := output.Check(c); err != nil {
			return err
		}
		o := &offlineBackup{Printer: output.Printer(c), start: time.Now()}
		source := backupfile.KeySource{Flag: rootKey, Stdin: c.InOrStdin()}
		o.file, err = backupfile.OpenBackup(c.Context(), o.Printer, args[0], source)
		if err != nil {
			return err
		}
		defer o.file.Close()
		o.checked, err = o.file.Check(c.Context(), destroyed, nil)
		if err != nil {
			return err
		}
		defer o.checked.Close()
		if err := o.checked.UnwrapError(); err != nil {
			return backupfile.BackupError(o.file.Name, err)
		}
		if destroyed != "" && o.file.HasList && o.checked.Sequel.Index == 0 {
			fmt.Fprintf(o.Err, "! %s is intact but older than the backup, so a restore would not use it\n", destroyed)
		}
		if warning := o.checked.DateWarning(o.start); warning != "" {
			fmt.Fprintln(o.Err, "!", warning)
		}
		if err := o.findRestoreNeeds(); err != nil {
			return err
		}
		return run(c.Context(), o)
	}
	return c
}

func (o *offlineBackup) view() backupView {
	view := newBackupView(o.file.Name, &o.checked.Manifest, o.checked.Bytes)
	view.Users = o.checked.Users
	view.AccessKeys = o.checked.AccessKeys
	view.RestoreNeeds = o.needs
	return view
}

func newCheckCommand() *cobra.Command {
	return offlineCommand(&cobra.Command{
		Use:   "check BACKUP --root-key FILE",
		Short: "Verify that a backup is intact and that all its keys can be decrypted",
		Long: `Reads every record and decrypts every key version and access key. The command
needs no server and writes nothing. Pass - to read from stdin. The exit code is 6
if the backup is corrupt, was modified, or needs a different key. If BACKUP is a
directory, its newest backup is checked.

--root-key takes any key that opened the keyring when the backup was made: the
root key, a recovery key, a shared key, or a node key with seal.type file.

If a restore needs more than the given key, the result says so (restore_needs in
JSON). The exit code is still 0, because the backup itself is intact.`,
		Example: `  meridian backup check hz.backup --root-key root.key
  age --decrypt recovery.key.age | meridian backup check hz.backup --root-key -`,
	}, func(_ context.Context, o *offlineBackup) error {
		view := o.view()
		return o.Value(view, func(w io.Writer) {
			if !o.Quiet {
				fmt.Fprintln(w, strings.TrimSuffix(view.summary(
					"is intact and can be decrypted")+"; "+view.staleWarning(), "; "))
			}
		})
	})
}
