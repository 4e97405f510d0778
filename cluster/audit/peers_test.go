package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"testing"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// Node a starts from an old copy of its disk, and signs more records than it has lost before it reaches node b. Node b
// must respond with the checkpoints that it had before, because only those reveal the rollback.
func TestFirstExchangeRevealsARollbackDespiteNewerCheckpoints(t *testing.T) {
	tier.Slow(t)
	r := newSearchRegion(t, "a", "b")
	old := memdir.New(t)
	r.must(os.CopyFS(old, os.DirFS(r.node("a").dir)))
	r.write("a", auditlog.Uses, 2, 0)
	r.node("a").Publish(t.Context())
	chain := r.node("a").log.Chain()

	r.node("b").away.Store(true)
	a := r.start("a", old, 1)
	r.write("a", auditlog.Uses, 20, 0)
	r.write("a", auditlog.Changes, 20, 0)
	r.node("b").away.Store(false)
	a.Publish(t.Context())
	if a.log.Chain() == chain {
		t.Errorf("node a continues the chain %s; want a new one", chain)
	}
}

// Node a offers its checkpoints until node b has the latest ones. Only the first offer that arrives is marked as the
// first, which asks node b for all checkpoints that it has.
func TestCheckpointsAreOfferedUntilTheyHaveArrived(t *testing.T) {
	tier.Slow(t)
	r := newSearchRegion(t, "a")
	a := r.node("a")
	r.must(a.checkpoint())
	b := r.start("b", memdir.New(t), 1)
	var offers []checkpointOffer
	b.HandlePeerQuery(topicCheckpoints, func(ctx context.Context, request []byte) ([]byte, error) {
		offers = append(offers, checkpointOffer{})
		if err := json.Unmarshal(request, &offers[len(offers)-1]); err != nil {
			return nil, err
		}
		return b.handleCheckpoints(ctx, request)
	})
	b.away.Store(true)
	a.exchangeCheckpoints(t.Context())
	b.away.Store(false)
	a.exchangeCheckpoints(t.Context())
	a.exchangeCheckpoints(t.Context())
	if len(offers) != 1 || !offers[0].First {
		t.Fatalf("node b got the offers %+v; want one, marked as the first", offers)
	}
	r.write("a", auditlog.Uses, 1, 0)
	a.Publish(t.Context())
	if len(offers) != 2 || offers[1].First {
		t.Errorf("node b got the offers %+v; want a second one, not marked as the first", offers)
	}
}

// The sampler counts a request instead of recording it. The next checkpoint must already cover the record of the count,
// and no later record may count the request again.
func TestCountOfSampledRequestsIsSignedAndWrittenOnce(t *testing.T) {
	r := newSearchRegion(t, "a")
	a := r.node("a")
	a.sampler.count(node.Principal, "Refused", 1)
	countRecords := func() (numbers []uint64) {
		text, err := r.files("a", auditlog.Uses)[0].Read()
		r.must(err)
		for raw := range bytes.Lines(text) {
			record, err := auditlog.ParseRecord(raw)
			r.must(err)
			if record.Body.IsEvent(auditsearch.EventRejections) {
				numbers = append(numbers, record.Number)
			}
		}
		return numbers
	}
	r.must(a.checkpoint())
	var signed uint64
	for _, c := range a.ownCheckpoints() {
		if c.Stream.Kind == auditlog.Uses {
			signed = c.LastRecord
		}
	}
	r.must(a.checkpoint())
	if got := countRecords(); len(got) != 1 || got[0] > signed {
		t.Errorf("the counts are in the records %v; want one record, at most number %d", got, signed)
	}
}
