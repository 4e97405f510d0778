package region

import (
	"fmt"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/cli"
)

// backupsStatus is about the scheduled backups of a region.
type backupsStatus struct {
	Every  float64              `json:"every_seconds"`
	Newest *protocol.BackupInfo `json:"newest,omitempty"` // that was checked
	// Unbacked counts the key versions that no backup has yet.
	Unbacked int `json:"unbacked_versions"`

	age time.Duration
}

// backupLate is by how much two intervals are exceeded before that is a problem, as in the alert.
const backupLate = 10 * time.Minute

func (r *regionStatus) noteBackups(members []*member, now time.Time) {
	all := make(map[string]protocol.BackupStatus)
	every := time.Duration(0)
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		s := m.Status.Backups
		all[m.ID], every = s, max(every, s.Every)
		if s.Error != "" {
			r.Problems = append(r.Problems, m.ID+" fails at its backups: "+s.Error)
		}
	}
	if every == 0 {
		return
	}
	r.Backups = &backupsStatus{Every: every.Seconds()}
	if newest := backup.Newest(all, now); newest.File != "" {
		r.Backups.Newest = &newest
		r.Backups.age = max(0, now.Sub(newest.Time)).Round(time.Second)
	}
	for _, s := range all {
		if r.Backups.Newest == nil || s.Newest.File == r.Backups.Newest.File { // others count against an older backup
			r.Backups.Unbacked = max(r.Backups.Unbacked, s.Unbacked)
		}
	}
	if r.Backups.age > 2*every+backupLate {
		r.Problems = append(r.Problems, fmt.Sprintf("the newest backup is %v old, and one is due every %v. Meanwhile: meridian backup save FILE", r.Backups.age, every))
	}
}

func (b *backupsStatus) words() string {
	switch {
	case b == nil:
		return "none is scheduled (backups.to)"
	case b.Newest == nil:
		return "scheduled, and none is known yet"
	}
	words := fmt.Sprintf("%v ago, checked: %s on %s", b.age, b.Newest.File, b.Newest.Node)
	if b.Unbacked > 0 {
		words += "; " + cli.Counted(uint64(b.Unbacked), "key version is", "key versions are") + " in no backup yet"
	}
	return words
}
