package admin

import (
	"context"
	"io"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/protocol"
)

var saveBackupAction = actions.Action{
	Version:       protocol.MeridianVersion,
	Name:          protocol.ActionSaveBackup,
	AuditAsChange: true,
	Summary: "Returns a backup of the region as `" + actions.BackupContentType +
		"`. The backup includes every write that any node acknowledged before the call. A node sends at most two " +
		"backups at a time, and aborts one that is not read for a minute.",
	Params: []actions.ParamSpec{
		{
			Name:    "AllowStale",
			Type:    actions.TypeBoolean,
			Default: "false",
			Note:    "if there is no leader, send this node's local state; the manifest records this",
		},
	},
	Handle: handleSaveBackup,
}

// handleSaveBackup only opens a backup and stores it in c.Stream. The stream holds a backup slot until the server has
// sent and closed it.
func handleSaveBackup(ctx context.Context, c *actions.Call) (err error) {
	b := &backupStream{slots: c.BackupSlots()}
	if !b.slots.Acquire(&b.slot, c.Owner(), 1, nil) {
		return wire.Throttled("this node is already sending the maximum number of backups", time.Second)
	}
	b.ReadCloser, err = c.Config().Backend.Backups().Open(ctx, actions.IsTrue(c.Param("AllowStale")))
	if err != nil {
		b.slots.Release(&b.slot)
		return err
	}
	c.Stream = b
	return nil
}

// backupStream is a backup that is being sent. It holds one of the node's backup slots until it is closed.
type backupStream struct {
	io.ReadCloser
	slots *fairshare.Pool
	slot  fairshare.Claim
}

func (b *backupStream) Close() error {
	defer b.slots.Release(&b.slot)
	return b.ReadCloser.Close()
}
