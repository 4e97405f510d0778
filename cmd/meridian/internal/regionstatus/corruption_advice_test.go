package regionstatus

import (
	"regexp"
	"testing"

	"meridian/cluster/protocol"
)

// A node has a corrupt state. Each key of the table is the number of bytes that a rebuild needs. If the node lacks that
// much disk space, the advice must state the amount, rounded up to whole MiB. The key 0 means that there is nothing to
// rebuild from. The advice is then to move the data keys to another region and restore a backup.
func TestAdviceForACorruptStateDependsOnWhatIsMissing(t *testing.T) {
	for needs, want := range map[uint64]string{
		0:          `a restart or a write can stop it permanently.* all writes.* first move the data keys.* Then restore a backup`,
		20 << 20:   `needs 20 MiB of free space to rebuild it, but 7 MiB are free.* /data;.* a restart or a write`,
		20<<20 + 1: `needs 21 MiB`,
	} {
		var r Status
		r.addCorruption("a", protocol.DiskStatus{Dir: "/data", Free: 7 << 20, Corruption: "damage", RebuildNeeds: needs})
		if len(r.Problems) != 1 || !regexp.MustCompile(want).MatchString(r.Problems[0].Text) {
			t.Errorf("with a need for %d bytes, got the problems %q; want one that matches %q", needs, r.Problems, want)
		}
	}
}
