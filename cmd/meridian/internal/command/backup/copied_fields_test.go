package backup

import (
	"testing"

	"meridian/cluster/backup"
	"meridian/store/storetest/fields"
)

func TestViewHasEveryFieldOfABackup(t *testing.T) {
	m := fields.Filled[backup.Manifest]()
	view := newBackupView("file", m, 1)
	fields.WantSame(t, m, view)
}
