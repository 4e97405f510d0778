package replicate

import (
	"maps"
	"slices"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

// Status is what a leader knows to be wrong with the region's multi-region keys.
type Status struct {
	Problems      []ProblemCount // sorted by region and kind
	PendingKeys   int            // keys with a version that waits for other regions
	OldestPending time.Time      // when the oldest such version was created
	HasReplicas   bool           // this is the primary region of a key that has replicas outside the pair
}

// ProblemCount counts the keys that have one kind of problem in one region.
type ProblemCount struct {
	Region string
	Kind   protocol.ReplicaProblem
	Keys   int
	Key    crypto.KeyID // the one with the lowest id, among the revocations if there are any
	Text   string       // describes the problem of that key
	Since  time.Time    // when this leader found the oldest of these problems
}

// Status returns the problems that the last deliveries have found.
func (y *Syncer) Status() Status {
	y.mu.Lock()
	defer y.mu.Unlock()
	status := Status{PendingKeys: len(y.pending)}
	for _, isPrimary := range y.shared {
		if isPrimary {
			status.HasReplicas = true
			break
		}
	}
	for _, since := range y.pending {
		if status.OldestPending.IsZero() || since.Before(status.OldestPending) {
			status.OldestPending = since
		}
	}
	for _, peer := range slices.Sorted(maps.Keys(y.peers)) {
		counts := map[protocol.ReplicaProblem]ProblemCount{}
		problems := y.peers[peer].problems
		for id, p := range problems {
			count := counts[p.kind]
			isFirst := compareIDs(id, count.Key) < 0
			if p.isRevocation != problems[count.Key].isRevocation {
				isFirst = p.isRevocation
			}
			if count.Keys == 0 || isFirst {
				count = ProblemCount{Region: peer, Kind: p.kind, Keys: count.Keys, Key: id, Text: p.text, Since: count.Since}
			}
			if count.Keys == 0 || p.since.Before(count.Since) {
				count.Since = p.since
			}
			count.Keys++
			counts[p.kind] = count
		}
		delete(counts, "")
		for _, kind := range slices.Sorted(maps.Keys(counts)) {
			status.Problems = append(status.Problems, counts[kind])
		}
	}
	return status
}
