package node_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/raftlog"
	"meridian/store/storetest/must"
)

func TestFormingNodeReportsWhichVoterItWaitsFor(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var mu sync.Mutex
		var phases []string
		r := clustertest.Prepare(t, clustertest.Options{Configure: func(i int, c *node.Config) {
			if i == 0 {
				c.Phase = func(phase string) {
					mu.Lock()
					defer mu.Unlock()
					phases = append(phases, phase)
				}
			}
		}})
		must.OK(t, r.Start(0))
		must.OK(t, r.Start(1))
		waitFor(t, func() bool {
			mu.Lock()
			defer mu.Unlock()
			return slices.Contains(phases, "forming: waiting for n3 (connection refused)")
		})
		must.OK(t, r.Start(2))
		r.WaitReady()
		mu.Lock()
		defer mu.Unlock()
		if last := phases[len(phases)-1]; last != "" {
			t.Errorf("after the region has formed, the phase is %q; want none", last)
		}
	})
}

func TestFormedRegionRejectsANonMember(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		c := r.NonMemberConfig("n4")
		_, err := node.Open(within(t, 30*time.Second), c)
		if !errors.Is(err, node.ErrNotMember) || !strings.Contains(err.Error(), "already formed, and n4 is not a member") {
			t.Fatalf("error %v, want ErrNotMember", err)
		}
	})
}

func TestDataDirectoryInUseIsNamedInTheError(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		_, err := node.Open(context.Background(), r.Config(0))
		if !errors.Is(err, raftlog.ErrInUse) || !strings.Contains(err.Error(), filepath.Join(r.Dir(0), "raft.db")) {
			t.Fatalf("error %v, want ErrInUse", err)
		}
	})
}
