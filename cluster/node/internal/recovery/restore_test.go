package recovery

import (
	"strings"
	"testing"

	"meridian/cluster/backup"
	"meridian/cluster/membership/roster"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// A backup is restored on a host that has the same name as a member in that backup. That is an error, unless the region
// is configured to let nodes join with a shared secret. In that case the restored node gets the name with a numeric
// suffix as its id.
func TestTakenNameGetsANumberOnlyWithAJoinSecret(t *testing.T) {
	b := &backup.Checked{Roster: new(storepb.Roster)}
	b.Members = []protocol.Peer{{ID: "n1"}}
	id, err := RestoredName(b, roster.Application{Name: "n1"})
	if err == nil || !strings.Contains(err.Error(), "is taken") {
		t.Errorf("without a join secret: got %q, %v; want an error", id, err)
	}
	b.Roster.JoinSecret = []byte("verifier")
	id, err = RestoredName(b, roster.Application{Name: "n1"})
	if id != "n1-2" || err != nil {
		t.Errorf("with a join secret: got %q, %v; want n1-2", id, err)
	}
}

// A restore records the new node's host name, even from a backup whose feature level had no such names.
func TestRestoreRecordsTheHost(t *testing.T) {
	r := &Restore{backup: &backup.Checked{Manifest: backup.Manifest{FeatureLevel: store.FirstFeatureLevel}}}
	r.cfg = new(Config)
	r.cfg.NodeID = "n1-2"
	r.makeSoleMember(formerMembership(new(storepb.Roster), nil))
	r.SetHost("n1")
	if got := r.desired.EnsureSpec("n1-2").Host; got != "n1" {
		t.Errorf("the host is %q; want n1", got)
	}
}
