package api_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/access/oidc"
	"meridian/cluster/api"
	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// slowReadRegion is a backend whose reads fail. One of them takes an hour, and cannot be cancelled.
type slowReadRegion struct {
	noRegion
	terms     chan context.Context // a value makes the node the leader
	untilSlow atomic.Int32         // counts down to the slow read
	isReading atomic.Bool          // set during the slow read
}

func (r *slowReadRegion) ReadWith(context.Context, node.ReadOptions, func(*store.View) error) error {
	if r.untilSlow.Add(-1) == 0 {
		r.isReading.Store(true)
		time.Sleep(time.Hour)
		r.isReading.Store(false)
	}
	return node.ErrUnavailable
}

func (r *slowReadRegion) AwaitLeaderTerm(ctx context.Context) (context.Context, error) {
	select {
	case term := <-r.terms:
		return term, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// withSlowReads runs a test on a simulated clock, with a server on a slowReadRegion whose background work is idle.
func withSlowReads(t *testing.T, test func(t *testing.T, s *api.Server, region *slowReadRegion)) {
	synctest.Test(t, func(t *testing.T) {
		ids, err := access.NewRoot("1", access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
		if err != nil {
			t.Fatal(err)
		}
		region := &slowReadRegion{terms: make(chan context.Context)}
		s, err := api.New(api.Config{
			Backend:    region,
			RegionID:   "cn-test-1",
			Account:    "1",
			NodeID:     "n1",
			Identities: ids,
			Hosts:      []string{faceHost},
			Now:        time.Now,
			Logger:     slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		synctest.Wait()
		test(t, s, region)
	})
}

// The node closes its state after the server. So Close must wait for background work that is still reading.
func TestCloseWaitsForBackgroundWork(t *testing.T) {
	wantWait := func(t *testing.T, s *api.Server, region *slowReadRegion) {
		t.Helper()
		synctest.Wait()
		if !region.isReading.Load() {
			t.Fatal("no background work is reading, want some")
		}
		s.Close()
		if region.isReading.Load() {
			t.Error("Close has returned during a read")
		}
	}
	t.Run("a poll of the issuers", func(t *testing.T) {
		withSlowReads(t, func(t *testing.T, s *api.Server, region *slowReadRegion) {
			region.untilSlow.Store(1)
			s.Parts().Poller.Refresh(t.Context(), "client", []*storepb.Issuer{{Id: "issuer"}})
			wantWait(t, s, region)
		})
	})
	t.Run("each of the leader's three loops", func(t *testing.T) {
		for read := range int32(3) {
			withSlowReads(t, func(t *testing.T, s *api.Server, region *slowReadRegion) {
				region.untilSlow.Store(read + 1)
				region.terms <- t.Context()
				wantWait(t, s, region)
			})
		}
	})
}

// A node that has lost the leadership must stop reporting the state of replication from its term.
func TestFormerLeaderHasNoSyncer(t *testing.T) {
	withSlowReads(t, func(t *testing.T, s *api.Server, region *slowReadRegion) {
		term, endTerm := context.WithCancel(t.Context())
		region.terms <- term
		synctest.Wait()
		if s.Syncer() == nil {
			t.Error("the leader has no syncer, want one")
		}
		endTerm()
		synctest.Wait()
		if s.Syncer() != nil {
			t.Error("the former leader has a syncer, want none")
		}
	})
}

// The exchange of a token waits for a poll that hangs. It must not delay a shutdown.
func TestDrainEndsTheWaitForAnIssuersKeys(t *testing.T) {
	withSlowReads(t, func(t *testing.T, s *api.Server, region *slowReadRegion) {
		region.untilSlow.Store(1)
		const drainAfter = oidc.FetchTimeout / 2
		time.AfterFunc(drainAfter, s.Drain)
		start := time.Now()
		s.Parts().Poller.Refresh(t.Context(), "client", []*storepb.Issuer{{Id: "issuer"}})
		if got := time.Since(start); got != drainAfter {
			t.Errorf("the wait has taken %v, want %v", got, drainAfter)
		}
	})
}
