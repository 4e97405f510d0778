package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"

	"meridian/cluster/protocol"
)

// minKept is the number of backups that remain when old ones are deleted for lack of space.
const minKept = 3

// SpaceCheck returns a [*SpaceError] if a backup directory would have too little free space after size more bytes.
type SpaceCheck func(size uint64) error

// SpaceError says that a backup directory has less free space than a backup needs.
type SpaceError struct {
	Dir          string
	Free, Needed uint64 // in bytes
}

func (e *SpaceError) Error() string {
	return fmt.Sprintf("%s has %d MiB free, and a backup needs %d MiB, because backups must leave twice disk.min_free, "+
		"or more for disk.reserve or the node's snapshots: free up space there", e.Dir, e.Free>>20, e.Needed>>20)
}

// makeRoom deletes as few old backups as let the next one pass checkSpace. If those that it may delete are not enough,
// it deletes none and returns the error of checkSpace.
func (s *Scheduler) makeRoom(ctx context.Context, schedule Schedule, checkSpace SpaceCheck) error {
	origin, err := s.cfg.Origin(ctx)
	if err != nil {
		return err
	}
	all, err := Dir(schedule.To).Backups(origin)
	if err != nil {
		return err
	}
	// Measuring reads the whole state, which is wasted if not even an empty backup can fit.
	if _, err := chooseForRoom(all, schedule, checkSpace(0)); err != nil {
		return err
	}
	size, err := s.measureBackup(ctx)
	if err != nil {
		return err
	}
	if size < syncBytes { // the space is checked only before such a backup is written
		size = 0
	}
	old, err := chooseForRoom(all, schedule, checkSpace(uint64(size)))
	if len(old) == 0 {
		return err
	}
	s.cfg.Logger.Warn("deleting old backups for lack of space", "folder", schedule.To, "count", len(old))
	s.withLock(func() { s.status.Kept = len(all) - len(old) })
	return removeBackups(old)
}

// chooseForRoom returns the backups whose deletion resolves errSpace, the result of a SpaceCheck. It returns errSpace if
// that is impossible without the newest backup, or would leave fewer than minKept.
func chooseForRoom(all []protocol.BackupInfo, schedule Schedule, errSpace error) (old []protocol.BackupInfo, _ error) {
	lack, ok := errors.AsType[*SpaceError](errSpace)
	if !ok || len(all) <= minKept {
		return nil, errSpace
	}
	free := lack.Free
	for _, m := range pruningOrder(all, all[len(all)-1].File, schedule) {
		var stat syscall.Stat_t
		if syscall.Stat(m.File, &stat) != nil || stat.Nlink > 1 { // deleting it would free nothing
			continue
		}
		old = append(old, m)
		free += uint64(stat.Blocks) * 512
		if free >= lack.Needed && len(all)-len(old) >= minKept {
			return old, nil
		}
	}
	return nil, errSpace
}

// measureBackup returns the size of a backup of the current state, which may be far larger than the last one.
func (s *Scheduler) measureBackup(ctx context.Context) (int64, error) {
	stream, err := s.cfg.Open(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { _ = stream.Close() }() // it is only read
	return io.Copy(progressWriter{s}, stream)
}

// recountKept updates the number of backups that makeRoom has put into the status, and clears it once the directory has
// as many as configured.
func (s *Scheduler) recountKept(origin Origin, schedule Schedule) error {
	if s.Status().Kept == 0 {
		return nil
	}
	all, err := Dir(schedule.To).Backups(origin)
	if len(all) >= schedule.Keep {
		all = nil
	}
	s.withLock(func() { s.status.Kept = len(all) })
	return err
}
