// Package backup implements the `meridian backup` subcommands that save and examine backups: save, check, diff and
// drill. The restore subcommand creates a node, so it is in package setup.
package backup

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/backup"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// NewCommand returns the `meridian backup` command, with restore added to its subcommands.
func NewCommand(restore *cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use:   "backup",
		Short: "Save, check and restore backups of a region",
		Long: `A backup is a single file with all keys, aliases, users, CAs and root's access key.
Its secrets can be decrypted only with the region's root key or another of its key
holders, such as a recovery key. No such key is in the backup: store one separately.
Names, descriptions, tags and policies are in plaintext.

To have the nodes take backups on a schedule, set backups.to in their configuration.`,
		Example: `  meridian backup save hz.backup
  meridian backup check hz.backup --root-key root.key`,
	}
	c.AddCommand(newSaveCommand(), newCheckCommand(), newDiffCommand(), restore, newDrillCommand())
	return c
}

// Results returns an example of each command's JSON output, keyed by command names, for generating the schema.
func Results() map[string]any {
	return map[string]any{"backup save, check": backupView{}, "backup diff": diffView{}, "backup drill": drillView{}}
}

// backupView is the printed form of a backup's manifest.
type backupView struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	backup.Origin
	// set if the node had no leader; later writes may be missing
	StaleSince time.Time       `json:"stale_since,omitzero"`
	Node       string          `json:"node"`
	Build      string          `json:"build"`
	RootKey    string          `json:"root_key"` // the IDs of the keys that open the backup, joined with "or"
	Members    []protocol.Peer `json:"members"`
	Keys       uint64          `json:"keys"`
	Versions   uint64          `json:"versions"`
	Aliases    uint64          `json:"aliases"`
	Users      uint64          `json:"users,omitempty"`       // not set by save
	AccessKeys uint64          `json:"access_keys,omitempty"` // the users' access keys; not set by save
	// RestoreNeeds lists the requirements of a restore that were not tested. It is not set by save.
	RestoreNeeds []restoreNeed `json:"restore_needs,omitempty"`
}

func newBackupView(file string, m *backup.Manifest, bytes int64) backupView {
	return backupView{
		File:       file,
		Bytes:      bytes,
		Origin:     m.Origin,
		StaleSince: m.StaleSince,
		Node:       m.Node,
		Build:      m.Build,
		RootKey:    m.RootKeys(),
		Members:    m.Members,
		Keys:       m.Keys,
		Versions:   m.Versions,
		Aliases:    m.Aliases,
	}
}

// summary describes the backup in one line. outcome follows the file name, for example "is saved".
func (v backupView) summary(outcome string) string {
	outcome = withRestoreNeeds(outcome, v.RestoreNeeds)
	text := fmt.Sprintf("%s %s: %s at %s, index %d; %s, %s, %s", v.File, outcome, v.Region, cliout.FormatTime(v.Time), v.Index,
		cliout.FormatCount(v.Keys, "key", "keys"),
		cliout.FormatCount(v.Versions, "version", "versions"),
		cliout.FormatCount(v.Aliases, "alias", "aliases"))
	if v.Users > 0 {
		text += ", " + cliout.FormatCount(v.Users, "user", "users") +
			", " + cliout.FormatCount(v.AccessKeys, "access key", "access keys")
	}
	return cliout.Printable(text)
}

// staleWarning returns a warning if the backup was taken on a node without a leader, and "" otherwise.
func (v backupView) staleWarning() string {
	if v.StaleSince.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s had no leader, so its state may have been stale by %v: writes after %s may be missing",
		cliout.Printable(v.Node), max(0, v.Time.Sub(v.StaleSince)).Round(time.Second), cliout.FormatTime(v.StaleSince))
}
