package pairs_test

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/tests/apitest"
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
	if apitest.RaceEnabled {
		t.Skip("the race detector allocates")
	}
	type cost struct{ allocations, reads int }
	measure := func(region *apitest.Peer) (costs []cost) {
		key := region.NewKey(t)
		user := region.NewUser(t, apitest.Allow("kms:*", "*"))
		backend := &countingBackend{Backend: region.Region}
		user.Server, _ = user.NewServer(t, api.Limits{}, func(cfg *api.Config) { cfg.Backend = backend })
		body := apitest.Fields{"KeyId": key, "Plaintext": apitest.B64("x")}.JSON(t)
		for _, request := range []func() *http.Request{
			func() *http.Request {
				p := params{"KeyId": key, "Plaintext": apitest.B64("x"), protocol.ParamRegionID: region.ID}
				return user.Request(apitest.RequestStyle{Method: http.MethodPost, V3: true}, "Encrypt", p)
			},
			func() *http.Request { return user.SignV4(user.NewAWSRequest("Encrypt", body), body, region.ID, "kms") },
		} {
			w := &apitest.DiscardWriter{Headers: make(http.Header)}
			var reads int
			// Background work in the regions inflates some measurements, so the test takes the median.
			var allocations []float64
			for range 101 {
				requests := []*http.Request{request(), request()} // the first is for the warm-up
				allocations = append(allocations, testing.AllocsPerRun(1, func() {
					backend.reads.Store(0)
					w.Reset()
					user.Server.ServeHTTP(w, requests[0])
					requests = requests[1:]
					reads = int(backend.reads.Load())
				}))
			}
			if w.Status != http.StatusOK {
				t.Fatalf("Encrypt gets the status %d", w.Status)
			}
			slices.Sort(allocations)
			costs = append(costs, cost{int(allocations[len(allocations)/2]), reads})
		}
		return costs
	}
	f := apitest.NewFailoverFixture(t)
	takeOver(t, f, f.Partner)
	rejoin(t, f, f.Partner)
	paired := measure(f.Partner)
	unpaired := measure(apitest.NewPeer(t, apitest.RegionB, api.Limits{}))
	t.Logf("allocations and reads of Encrypt in each API: %v", paired)
	if !slices.Equal(paired, unpaired) {
		t.Errorf("a call costs %v in a pair, but %v without one", paired, unpaired)
	}
}
