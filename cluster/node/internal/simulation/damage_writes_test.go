package simulation

import (
	"errors"
	"testing"

	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/nodeerr"
	"meridian/store/storepb"
)

// Every node has the same corrupt alias, and no intact copy to rebuild from. Writes that delete this alias must fail,
// while concurrent writes to an intact key succeed.
func TestWriteToADamagedRecordIsRejectedWhileOthersSucceed(t *testing.T) {
	t.Run("one node", func(t *testing.T) { simulateAged(t, 1, writeWithoutASource) })
	t.Run("three nodes", func(t *testing.T) { simulateAged(t, 3, writeWithoutASource) })
}

// writeWithoutASource corrupts the same alias on every node, so that no node has an intact copy to repair it from. It
// then sends two kinds of write to every node. Deletions of that alias must fail, and changes to an intact key must
// succeed. The writes are concurrent, so that both kinds wait in one queue.
func writeWithoutASource(r *agedRegion) {
	key, err := clustertest.CreateKey(r.Context(), r.nodes[0].open.Load(), regionName)
	r.must(err)
	for _, n := range r.nodes {
		r.damageStateAndSnapshots(n)
	}
	r.start(r.nodes...)
	r.advance(5 * shortDay)
	r.awaitService(r.nodes...)
	const writesPerNode = 4
	harmful := make(chan error)
	harmless := make(chan error)
	for _, n := range r.nodes {
		for range writesPerNode {
			go func() {
				harmful <- clustertest.ResultError(n.open.Load().Propose(r.Context(), &storepb.Command{
					Body: &storepb.Command_DeleteAlias{DeleteAlias: &storepb.DeleteAlias{Name: "alias/0"}},
				}))
			}()
			go func() {
				harmless <- clustertest.ResultError(n.open.Load().Propose(r.Context(), clustertest.Describe(key, n.id)))
			}()
		}
	}
	for range writesPerNode * len(r.nodes) {
		err := <-harmful
		if unavailable, ok := errors.AsType[*nodeerr.UnavailableError](err); !ok || !unavailable.Corrupt {
			r.Errorf("deleting a damaged alias returned %v; want an UnavailableError for corrupt data", err)
		}
		if err := <-harmless; err != nil {
			r.Errorf("changing an intact key: %v", err)
		}
	}
	r.propose(r.nodes[0], clustertest.Disable(key))
	r.restart(r.nodes...)
	r.checkDecrypts(r.nodes...)
}
