//go:build faults && upgrade

package faults

import (
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
	"meridian/cmd/meridian/tests/link"
)

// The nodes are 50 ms apart, which is the most that version 0.11.0 supports. This build treats such peers as far, and
// that version does not. No client call may fail while both builds run, whichever of them leads.
func TestRollingUpgradeAtADistance(t *testing.T) {
	if *earlier == "" {
		t.Fatal("-upgrade.from has to name the binary of the last release")
	}
	scenario{
		name:      "rolling upgrade at a distance",
		fault:     "upgrade from the last release, with 50 ms between all nodes",
		pass:      "no client call fails, and the audit log has no gap",
		steady:    true,
		smooth:    true,
		overlap:   100,
		distances: link.Apart(50 * time.Millisecond),
		load:      sizes{writers: 2, readers: 2, crypto: 1, trials: 4, contenders: 2},
		set:       []string{frequentStateChecks},
		prepare:   func(r *run) { r.install(*earlier, r.region.nodes...) },
		run:       upgradeAtADistance,
	}.start(t)
}

// upgradeAtADistance upgrades a follower under an old leader. It then lets that node lead the old ones, and upgrades them.
func upgradeAtADistance(r *run) {
	clients := startClients(r)
	u := &upgrade{run: r}
	u.checkCiphertexts()
	first := r.region.without(r.region.leader())[0]
	u.replace(first, harness.Binary, func() {})
	if output, err := meridian(u.environment(first), "cluster", "transfer-leader", first.ID); err != nil {
		r.Fatalf("cluster transfer-leader: %v: %s", err, output)
	}
	for _, n := range r.region.without(first) {
		u.replace(n, harness.Binary, func() {})
	}
	clients.end()
	// Each restart may lose one request, by closing an idle connection just as the request arrives on it.
	r.countUnanswered(r.rounds)
}
