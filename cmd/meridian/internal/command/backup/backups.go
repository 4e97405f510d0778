// Package backup has the verbs that make and examine backups. Those that make a node of one are in package setup.
package backup

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/cli"
)

// NewCommand is `meridian backup`.
func NewCommand(restore *cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use:   "backup",
		Short: "Save, check and restore backups of a region",
		Long: `A backup is one file with all keys, aliases, users, authorities and the root's access key.
Its secrets open only with the region's root key, which is not in it: keep that elsewhere.
Names, descriptions, tags and policies are in clear.
With backups.to in their configuration the nodes make them on schedule.`,
	}
	c.AddCommand(newSaveCommand(), newCheckCommand(), newDiffCommand(), restore, newDrillCommand())
	return c
}

// Results is what each verb prints under --output json, for the schema.
func Results() map[string]any {
	return map[string]any{"backup save, check": backupView{}, "backup diff": diffView{}, "backup drill": drillView{}}
}

// backupView is a backup's manifest.
type backupView struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	backup.Origin
	StaleSince time.Time       `json:"stale_since,omitzero"` // of a node without a leader: later writes may be missing
	Node       string          `json:"node"`
	Build      string          `json:"build"`
	RootKey    string          `json:"root_key"` // its id
	Members    []protocol.Peer `json:"members"`
	Keys       uint64          `json:"keys"`
	Versions   uint64          `json:"versions"`
	Aliases    uint64          `json:"aliases"`
	Users      uint64          `json:"users,omitempty"`       // not of save
	AccessKeys uint64          `json:"access_keys,omitempty"` // theirs
}

func viewOf(file string, m *backup.Manifest, bytes int64) backupView {
	return backupView{file, bytes, m.Origin, m.StaleSince, m.Node, m.Build, m.RootKeys(), m.Members, m.Keys, m.Versions, m.Aliases, 0, 0}
}

// line says what it has.
func (v backupView) line(is string) string {
	text := fmt.Sprintf("%s %s: %s at %s, index %d; %s, %s, %s", v.File, is, v.Region, cli.Moment(v.Time), v.Index,
		cli.Counted(v.Keys, "key", "keys"), cli.Counted(v.Versions, "version", "versions"), cli.Counted(v.Aliases, "alias", "aliases"))
	if v.Users > 0 {
		text += ", " + cli.Counted(v.Users, "user", "users") + ", " + cli.Counted(v.AccessKeys, "access key", "access keys")
	}
	return cli.Printable(text)
}

// stale says how old it may be, if it is not known to have been new.
func (v backupView) stale() string {
	if v.StaleSince.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s had no leader, so its state may have been %v old: writes after %s may be missing",
		cli.Printable(v.Node), max(0, v.Time.Sub(v.StaleSince)).Round(time.Second), cli.Moment(v.StaleSince))
}
