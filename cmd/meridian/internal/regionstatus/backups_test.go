package regionstatus

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

func TestStatusSaysThatFewerBackupsAreKept(t *testing.T) {
	m := new(member)
	m.ID = "a"
	m.Status = &protocol.NodeStatus{Backups: protocol.BackupStatus{Every: time.Hour, Kept: 7}}
	var status Status
	status.addBackupStatus([]*member{m}, time.Now())
	const want = "a keeps only 7 backups, fewer than configured"
	if len(status.Problems) != 1 || !strings.HasPrefix(status.Problems[0].Text, want) {
		t.Errorf("the problems are %v; want one that starts with %q", status.Problems, want)
	}
}
