package api

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
)

// countingBackend counts the reads of the state.
type countingBackend struct {
	actions.Backend
	reads atomic.Int64
}

func (b *countingBackend) ReadWith(ctx context.Context, o node.ReadOptions, f func(*store.View) error) error {
	b.reads.Add(1)
	return b.Backend.ReadWith(ctx, o, f)
}

// Encrypt must need no more allocations and reads of the state in a paired region than in an unpaired one. The test
// measures the Alibaba Cloud API and the AWS API. The paired region has taken the place of a lost partner in the past,
// so it also accepts requests that are addressed to that partner.
func TestPairingAddsNoAllocationOrReadToALocalCall(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	type cost struct{ allocations, reads int }
	measure := func(region *peer) (costs []cost) {
		key := region.newKey(t)
		user := region.newUser(t, allow("kms:*", "*"))
		backend := &countingBackend{Backend: region.testRegion}
		user.server, _ = user.newServer(t, Limits{}, func(cfg *Config) { cfg.Backend = backend })
		body := fields{"KeyId": key, "Plaintext": b64("x")}.json(t)
		for _, request := range []func() *http.Request{
			func() *http.Request {
				p := params{"KeyId": key, "Plaintext": b64("x"), protocol.ParamRegionID: region.id}
				return user.request(requestStyle{method: http.MethodPost, v3: true}, "Encrypt", p)
			},
			func() *http.Request { return user.signV4(user.newAWSRequest("Encrypt", body), body, region.id, "kms") },
		} {
			w := &discardWriter{header: make(http.Header)}
			var reads int
			// Background work in the regions inflates some measurements, so the test takes the median.
			var allocations []float64
			for range 101 {
				requests := []*http.Request{request(), request()} // the first is for the warm-up
				allocations = append(allocations, testing.AllocsPerRun(1, func() {
					backend.reads.Store(0)
					w.reset()
					user.server.ServeHTTP(w, requests[0])
					requests = requests[1:]
					reads = int(backend.reads.Load())
				}))
			}
			if w.status != http.StatusOK {
				t.Fatalf("Encrypt gets the status %d", w.status)
			}
			slices.Sort(allocations)
			costs = append(costs, cost{int(allocations[len(allocations)/2]), reads})
		}
		return costs
	}
	f := newFailoverFixture(t)
	f.takeOver(t, f.partner)
	f.rejoin(t, f.partner)
	paired := measure(f.partner)
	unpaired := measure(newPeer(t, regionB, Limits{}))
	t.Logf("allocations and reads of Encrypt in each API: %v", paired)
	if !slices.Equal(paired, unpaired) {
		t.Errorf("a call costs %v in a pair, but %v without one", paired, unpaired)
	}
}
