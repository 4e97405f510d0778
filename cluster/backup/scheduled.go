package backup

import (
	"cmp"
	"context"
	"io"
	"math"

	"meridian/cluster/api/protocol"
	"meridian/cluster/wait"
	"meridian/store"
)

// make writes a backup beside the others, reads it back, and only then gives it its name.
func (s *Scheduler) make(ctx context.Context, schedule Schedule, region string) (err error) {
	to := Folder(schedule.To)
	s.cfg.Logger.Info("a backup begins", "event", "backup_begins", "folder", schedule.To)
	p, err := to.begin(region, s.cfg.Node, backupSuffix)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, p.Close()) }()
	p.room = func() error { return s.cfg.Room(schedule.To) }
	covers, err := store.FromView(s.cfg.State(), CoverageOf)
	if err != nil {
		return err
	}
	if err := s.write(ctx, p); err != nil {
		return err
	}
	c, err := s.readBack(ctx, p)
	if err != nil {
		return Named("the backup", err)
	}
	made := protocol.BackupInfo{Node: s.cfg.Node, File: to.dated(c.Origin), Index: c.Index, Time: c.Time, Covers: covers}
	if err := p.Commit(made.File); err != nil {
		return err
	}
	s.learn(made)
	s.cfg.Logger.Info("a backup is made and checked", "event", "backup_made", "file", made.File, "index", made.Index, "bytes", c.Bytes)
	return cmp.Or(to.prune(c.Origin, schedule), Named(made.File, c.Unopened()))
}

func (s *Scheduler) write(ctx context.Context, p *Partial) error {
	if err := p.room(); err != nil {
		return err
	}
	stream, err := s.cfg.Open(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	_, err = io.Copy(io.MultiWriter(p, progress{s}), stream)
	return err
}

func (s *Scheduler) readBack(ctx context.Context, p *Partial) (*Checked, error) {
	paced := wait.Throttle(ctx, progress{s}, Burst, func() bool { return false })
	r, err := NewReader(ctx, io.TeeReader(io.NewSectionReader(p.file, 0, math.MaxInt64), paced))
	if err != nil {
		return nil, err
	}
	return r.check(s.cfg.Ring, nil)
}

// Burst is after how many bytes of a backup a node rests: about a millisecond of a core.
const Burst = bufferBytes

// progress takes each write for a sign that the folder answers.
type progress struct{ s *Scheduler }

func (p progress) Write(b []byte) (int, error) {
	p.s.getOn()
	return len(b), nil
}
