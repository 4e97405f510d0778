package backup

import (
	"cmp"
	"context"
	"errors"
	"io"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store"
)

// createBackup takes a backup. If the directory lacks the space, it deletes old backups and tries once more.
func (s *Scheduler) createBackup(ctx context.Context, schedule Schedule, region string) (err error) {
	s.cfg.Logger.Info("starting a backup", "event", "backup_begins", "folder", schedule.To)
	p, err := Dir(schedule.To).createPartial(region, s.cfg.Node, backupSuffix)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, p.Close()) }()
	checkSpace := s.cfg.SpaceCheck(schedule.To)
	p.checkSpace = func() error { return checkSpace(0) }
	err = s.writeBackup(ctx, schedule, p)
	if !errors.As(err, new(*SpaceError)) {
		return err
	}
	if err := p.reset(); err != nil {
		return err
	}
	if err := s.makeRoom(ctx, schedule, checkSpace); err != nil {
		return err
	}
	return s.writeBackup(ctx, schedule, p)
}

// writeBackup writes a backup to a partial file, verifies it by reading it back, and only then gives it its final name.
// It then prunes old backups. If pruning fails or a secret did not unwrap, it keeps the backup but returns an error.
func (s *Scheduler) writeBackup(ctx context.Context, schedule Schedule, p *PartialFile) error {
	dir := Dir(schedule.To)
	covers, err := store.FromView(s.cfg.State(), CoverageOf)
	if err != nil {
		return err
	}
	if err := p.checkSpace(); err != nil {
		return err
	}
	stream, err := s.cfg.Open(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	if _, err := io.Copy(io.MultiWriter(p, progressWriter{s}), stream); err != nil {
		return err
	}
	c, err := s.verifyBackup(ctx, p, stream.Keyring)
	if err != nil {
		return WithFileName("the backup", err)
	}
	info := protocol.BackupInfo{
		Node:   s.cfg.Node,
		File:   dir.backupPath(c.Origin),
		Index:  c.Index,
		Time:   c.Time,
		Bytes:  c.Bytes,
		Covers: covers,
	}
	if err := p.Commit(info.File); err != nil {
		return err
	}
	s.setNewest(info)
	s.cfg.Logger.Info("backup created and verified",
		"event", "backup_made", "file", info.File, "index", info.Index, "bytes", c.Bytes)
	return cmp.Or(dir.prune(c.Origin, schedule), s.recountKept(c.Origin, schedule), WithFileName(info.File, c.UnwrapError()))
}

// verifyBackup reads the partial file back and checks it. It is throttled, to leave the CPU and the disk to requests.
// The result must not be closed.
func (s *Scheduler) verifyBackup(ctx context.Context, p *PartialFile, ring keys.Ring) (*Checked, error) {
	content, err := p.ReadBack()
	if err != nil {
		return nil, err
	}
	throttled := wait.Throttle(ctx, progressWriter{s}, ThrottleBytes, func() bool { return false })
	r, err := NewReader(ctx, io.TeeReader(content, throttled))
	if err != nil {
		return nil, err
	}
	return r.check(ring, nil)
}

// ThrottleBytes is the number of backup bytes that a node processes between pauses. It takes about a millisecond of CPU
// time.
const ThrottleBytes = bufferBytes

// progressWriter discards its input, and treats each write as a sign that the backup directory is responding.
type progressWriter struct{ s *Scheduler }

func (p progressWriter) Write(b []byte) (int, error) {
	p.s.markProgress()
	return len(b), nil
}
