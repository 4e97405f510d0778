//go:build faults

package drill

import (
	"testing"

	"meridian/cluster/protocol"
)

// backups are two backups of the region that is going to be lost.
type backups struct{ unpaired, paired string }

// Region west of a pair is lost. East first keeps serving without any operator action. It then takes over from west,
// revokes some applications' access, and rotates keys. West comes back (with its data, from a backup, or empty) and
// rejoins the pair. Then east is lost and comes back too. After each rejoin, both regions must deny the revoked
// applications, serve the others, and decrypt every ciphertext of a usable key.
func TestLossAndReturn(t *testing.T) {
	for _, test := range []struct {
		name      string
		bringBack func(*drill, backups)
	}{
		{"data", func(d *drill, _ backups) { d.restart(d.west) }},
		{"backup", func(d *drill, b backups) {
			d.west.restore(b.paired)
			d.expectAll(mustDeny, d.west)
			d.load.connect(d.west)
			d.west.waitForState(protocol.PairRestored)
			d.wantUnserved(d.west)
		}},
		{"backup-before-pairing", func(d *drill, b backups) {
			d.west.restore(b.unpaired)
			// The backup predates the pairing, so west does not know that it has a partner, and may serve calls.
			d.expectAll(mayServeOrDeny, d.west)
			d.load.connect(d.west)
		}},
		{"empty", func(d *drill, _ backups) {
			d.west.create()
			d.expectRevocations(d.west, mayServeOrDeny)
			d.load.connect(d.west)
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			// Pair the regions, and save a backup of west before and after that.
			d := startDrill(t)
			west := d.west
			east := d.east
			fromWest := d.applications[0]
			fromEast := d.applications[1]
			targets := d.addTargets(west, revocations...)
			beforeLoss := d.addTargets(west, disableKey, deleteUser)
			var saved backups
			saved.unpaired = west.saveBackup()
			west.run(west.pairCommand()...)
			d.wantReady()
			targets = append(targets, d.addTargets(east, revocations...)...)
			saved.paired = west.saveBackup()

			// Make changes that neither backup has.
			afterBackup := d.addApplication(west, "after-backup")
			inTurn := d.addTargets(east, disableUser, deleteKey)
			d.rotate(fromWest, west)
			d.revoke(west, beforeLoss...)
			west.WaitForVoters()
			east.WaitForVoters()

			// West is lost. East takes over and makes more changes, and then west rejoins.
			d.lose(west)
			d.addApplication(east, "before-takeover")
			d.takeOver(east)
			d.revoke(east, targets...)
			for _, a := range []*application{fromWest, fromEast, afterBackup, d.addApplication(east, "after-takeover")} {
				d.rotate(a, east)
			}
			test.bringBack(d, saved)
			d.rejoin(east)
			d.rotate(fromWest, east)
			d.addApplication(west, "after-rejoin")

			// Now east is lost. West takes over and makes changes, and then east rejoins.
			d.lose(east)
			d.takeOver(west)
			d.revoke(west, inTurn...)
			d.rotate(fromEast, west)
			d.restart(east)
			d.rejoin(west)
			d.finish(west)
		})
	}
}

// restart starts a stopped region whose partner has taken over from it. It waits until the restarted region has learned
// of the takeover.
func (d *drill) restart(lost *region) {
	d.t.Helper()
	lost.restart()
	d.waitUntilLost(lost)
}

// waitUntilLost waits until a region has learned that its partner has taken over from it. The region must then reject
// the calls of every application.
func (d *drill) waitUntilLost(r *region) {
	d.t.Helper()
	r.waitForState(protocol.PairLost)
	d.wantUnserved(r)
}

// wantUnserved checks that a region now rejects the calls of every application. The region is about to rejoin its
// partner and serve again. So from here on, the background load lets its calls there succeed or fail, except that
// revoked applications must still be denied.
func (d *drill) wantUnserved(r *region) {
	d.t.Helper()
	for _, a := range d.applications {
		if _, err := d.load.encrypt(a, r); err == nil {
			d.t.Errorf("%s serves %s before its rejoin", r, a)
		}
	}
	d.expectRevocations(r, mayServeOrDeny)
}
