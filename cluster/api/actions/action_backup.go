package actions

import (
	"context"
	"io"
	"time"

	"meridian/cluster/api/wire"
	"meridian/cluster/share"
)

// BackupsAtOnce bounds the backups that a node sends.
const BackupsAtOnce = 2

// BackupType is the Content-Type of a backup.
const BackupType = "application/octet-stream"

func handleSaveBackup(ctx context.Context, c *Call) (err error) {
	b := &sentBackup{all: &c.service.backups}
	if !b.all.Hold(&b.place, c.Owner(), 1, nil) {
		return wire.Throttled("this node is sending as many backups as it may", time.Second)
	}
	b.ReadCloser, err = c.service.cfg.Backend.Backups().Open(ctx, isTrue(c.value("AllowStale")))
	if err != nil {
		b.all.Release(&b.place)
		return err
	}
	c.Stream = b
	return nil
}

type sentBackup struct {
	io.ReadCloser
	all   *share.Pool
	place share.Claim
}

func (b *sentBackup) Close() error {
	defer b.all.Release(&b.place)
	return b.ReadCloser.Close()
}
