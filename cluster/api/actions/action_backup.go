package actions

import (
	"context"
	"io"
	"time"

	"meridian/cluster/api/wire"
	"meridian/cluster/share"
)

// MaxConcurrentBackups is how many backups a node sends concurrently.
const MaxConcurrentBackups = 2

// BackupContentType is the Content-Type of a backup.
const BackupContentType = "application/octet-stream"

func handleSaveBackup(ctx context.Context, c *Call) (err error) {
	b := &backupStream{slots: &c.service.backups}
	if !b.slots.Hold(&b.slot, c.Owner(), 1, nil) {
		return wire.Throttled("this node is sending as many backups as it may", time.Second)
	}
	b.ReadCloser, err = c.service.cfg.Backend.Backups().Open(ctx, isTrue(c.param("AllowStale")))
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
	slots *share.Pool
	slot  share.Claim
}

func (b *backupStream) Close() error {
	defer b.slots.Release(&b.slot)
	return b.ReadCloser.Close()
}
