package simulation

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// scheduleBackups restarts the given nodes with a backup schedule. They all write to the same backup directory.
func (r *region) scheduleBackups(every time.Duration, nodes ...*simNode) {
	for _, n := range nodes {
		n.configure = func(c *node.Config) { c.Backups = backup.Schedule{Every: every, Keep: 5, To: r.file("backups")} }
		r.restart(n)
		r.awaitService(n)
	}
}

func (n *simNode) configured() node.Config {
	c := n.config()
	n.configure(&c)
	return c
}

// disableAndList disables a key, and waits until the revocation list in the backup directory names it.
func (r *region) disableAndList(n *simNode, key crypto.KeyID) {
	r.propose(n, &storepb.Command{Body: &storepb.Command_DisableKey{DisableKey: &storepb.DisableKey{KeyId: key[:]}}})
	r.await("the list has the key", func() bool { return r.lists() != nil && r.listNames("", key) })
}

// listNames reports whether the list of revoked keys in the backup directory has the given key. The given suffix is
// appended to the list's file name.
func (r *region) listNames(suffix string, key crypto.KeyID) bool {
	text, _ := os.ReadFile(backup.Dir(r.file("backups")).ListPath(regionName) + suffix) // a missing list names nothing
	return strings.Contains(string(text), key.String())
}

// A key is disabled, and the only node's disk is then rolled back to an earlier state. Only the list of revoked keys in
// the backup directory still shows the disable. The node must exit as soon as it can read that list, and must not
// overwrite it. A recovery then disables the key again.
func TestRolledBackOnlyVoterDoesNotStartUntilItIsRecovered(t *testing.T) {
	for name, listComesLate := range map[string]bool{"at the start": false, "when the list is back": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, byInit, func(r *region) {
				n := r.nodes[0]
				r.scheduleBackups(0, n)
				r.write(n)
				r.stop(n)
				old := r.save(n)
				r.start(n)
				r.awaitService(n)
				r.disableAndList(n, r.keys[0])
				r.restore(n, old)
				// Start the node while its backup directory is missing. It cannot detect the rollback, and so serves until the
				// directory is back.
				if listComesLate {
					time.Sleep(time.Second)
					r.must(os.Rename(r.file("backups"), r.file("away"))) // as if the directory were not mounted yet
					r.start(n)
					r.writeSome(n)
					r.advance(2 * time.Second)
					r.must(errors.Join(os.RemoveAll(r.file("backups")), os.Rename(r.file("away"), r.file("backups"))))
					// Setting the schedule makes the node read and rewrite the list of revoked keys.
					n.backups().Schedule(backup.Schedule{To: r.file("backups")})
					r.await("the node ends", func() bool { return errors.Is(n.exitError(), node.ErrRolledBack) })
					r.kill(n)
				}
				r.start(n)
				r.await("the node refuses to start", func() bool { return errors.Is(n.exitError(), node.ErrRolledBack) })
				if !r.listNames("", r.keys[0]) {
					r.Fatal("the list was overwritten")
				}

				// Recovering the node applies the list of revoked keys, which disables the key again.
				s, err := node.OpenRecoverySource(n.configured(), false)
				r.must(err)
				preflight, err := s.Preflight(r.Context())
				r.must(err)
				if !preflight.Own().Voter {
					r.Error("the preflight shows the only voter as a non-voter")
				}
				r.must(errors.Join(s.Recover(r.Context(), nil, r.lists()), s.Close()))
				r.continueWith(n)
				if state := r.key(n, r.keys[0]).State; state != store.Disabled {
					r.Errorf("after recover the key is %s; want Disabled", state)
				}
			})
		})
	}
}

// Every node's disk is rolled back, so only the list of revoked keys in the backup directory shows a later state. The
// region must report the rollback, and keep a copy of that list in a file whose name ends in ".before-rollback".
func TestWholeRegionOnOldCopiesKeepsTheListAndSaysSo(t *testing.T) {
	simulate(t, 3, func(r *region) {
		r.scheduleBackups(0, r.nodes...)
		r.write(r.nodes[0])
		r.kill(r.nodes...)
		old := map[*simNode]string{}
		for _, n := range r.nodes {
			old[n] = r.save(n)
		}
		r.start(r.nodes...)
		key := r.keys[0]
		for range 10 {
			r.write(r.nodes[0])
		}
		r.disableAndList(r.nodes[0], key)
		r.keys = r.keys[:1] // The rollback loses the later keys, so the simulation must stop expecting them.
		for n, saved := range old {
			r.restore(n, saved)
			n.era++ // Raft terms repeat after the rollback, which must not count as two leaders in one term.
		}
		r.start(r.nodes...)
		r.await("a node reports the rollback", func() bool {
			return slices.ContainsFunc(r.nodes, func(n *simNode) bool { return n.status().Backups.Conflict })
		})
		if !r.listNames(".before-rollback", key) {
			r.Error("the later list is lost")
		}
	})
}

// Backups are scheduled hourly, but creating two keys must trigger an extra backup within a minute of the previous one.
// If no further keys are created, no other backup may follow in the next minute.
func TestNewKeyMaterialIsBackedUpWithinAMinute(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		r.scheduleBackups(time.Hour, n)
		r.await("the first backup", func() bool { return n.status().Backups.Newest.File != "" })
		first := n.status().Backups.Newest
		r.write(n)
		r.write(n)
		r.await("the versions are counted", func() bool { return n.status().Backups.Unbacked == 2 })
		r.advance(time.Until(first.Time.Add(time.Minute)))
		second := n.status().Backups
		if second.Newest == first || second.Unbacked != 0 {
			r.Fatalf("after a minute, the status is %+v; want a newer backup than %v, which has every version",
				second, first)
		}
		r.advance(time.Minute)
		if n.status().Backups.Newest != second.Newest {
			r.Error("another backup was made without new key material")
		}
	})
}

// A node writes while its clock is two months ahead, so the region's timestamps jump ahead too. After the clock is
// corrected, a recovery must be rejected without --reset-time. With that flag, it must set the region's time back.
func TestRecoverResetsTheRegionsTimeAfterAClockJump(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		n.configure = func(c *node.Config) { c.Now = func() time.Time { return time.Now().AddDate(0, 2, 0) } }
		r.restart(n)
		r.write(n)
		n.configure = nil
		r.kill(n)
		try := func(reset bool) error {
			s, err := node.OpenRecoverySource(n.config(), !reset)
			r.must(err)
			if reset {
				s.ResetTime()
			}
			return errors.Join(s.Recover(r.Context(), nil, nil), s.Close())
		}
		r.checkRejected(try(false), "--reset-time")
		r.must(try(true))
		r.continueWith(n)
		r.write(n)
		r.checkNoLostWrites(n)
		if ahead := r.stampAhead(n); ahead > time.Minute {
			r.Errorf("the region's time is still %v ahead", ahead)
		}
	})
}
