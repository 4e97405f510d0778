package regionstatus

import (
	"fmt"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// backupsStatus describes the scheduled backups of a region.
type Backups struct {
	IntervalSeconds float64              `json:"every_seconds"`
	Newest          *protocol.BackupInfo `json:"newest,omitempty"` // the newest verified backup
	// Unbacked counts the key versions that are not in any backup yet.
	Unbacked int `json:"unbacked_versions"`

	age time.Duration // of Newest
}

// backupGracePeriod is added to two backup intervals to give the age at which the newest backup is reported as overdue.
// The monitoring alert uses the same threshold.
const backupGracePeriod = 10 * time.Minute

// addBackupStatus reports members whose backups fail or lack space. If backups are scheduled, it sets r.Backups and
// reports an overdue backup.
func (r *Status) addBackupStatus(members []*member, now time.Time) {
	all := make(map[string]protocol.BackupStatus)
	interval := time.Duration(0)
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		s := m.Status.Backups
		all[m.ID] = s
		interval = max(interval, s.Every)
		if s.Error != "" {
			r.addProblem(runbookBackups, m.ID+" has a backup failure: "+s.Error)
		}
		if s.Kept > 0 {
			r.addProblem(runbookBackups, fmt.Sprintf("%s keeps only %d backups, fewer than configured, because it has "+
				"deleted old ones for lack of space: free up space in backups.to, or lower backups.keep", m.ID, s.Kept))
		}
	}
	if interval == 0 {
		return
	}
	r.Backups = &Backups{IntervalSeconds: interval.Seconds()}
	if newest := backup.Newest(all, now); newest.File != "" {
		r.Backups.Newest = &newest
		r.Backups.age = max(0, now.Sub(newest.Time)).Round(time.Second)
	}
	for _, s := range all {
		// Skip members that count unbacked versions against an older backup.
		if r.Backups.Newest == nil || s.Newest.File == r.Backups.Newest.File {
			r.Backups.Unbacked = max(r.Backups.Unbacked, s.Unbacked)
		}
	}
	if r.Backups.age > 2*interval+backupGracePeriod {
		r.addProblem(runbookBackups, fmt.Sprintf(
			"the newest backup is %v old, but one is scheduled every %v. To take one now: meridian backup save FILE",
			r.Backups.age, interval,
		))
	}
}

// Summary returns the backup line of the status screen. b is nil if no backups are scheduled.
func (b *Backups) Summary() string {
	switch {
	case b == nil:
		return "not scheduled (backups.to)"
	case b.Newest == nil:
		return "scheduled, but no backup is known yet"
	}
	text := fmt.Sprintf("%v ago, verified: %s on %s", b.age, b.Newest.File, b.Newest.Node)
	if b.Unbacked > 0 {
		text += "; " + cliout.FormatCount(uint64(b.Unbacked), "key version is", "key versions are") + " not backed up yet"
	}
	return text
}
