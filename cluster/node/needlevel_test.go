package node_test

import (
	"errors"
	"strings"
	"testing"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
)

// A node accepts the region's own feature level. For a higher level, its error names the nodes that need an upgrade.
func TestNeedLevel(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		for i := range r.Len() {
			n := r.Node(i)
			if err := n.NeedLevel(t.Context(), store.FeatureLevel); err != nil {
				t.Errorf("%s rejects the region's own level: %v", n.Status().NodeID, err)
			}
			err := n.NeedLevel(t.Context(), store.FeatureLevel+1)
			levelErr, ok := errors.AsType[*node.LevelError](err)
			if !ok {
				t.Fatalf("node %d returned %v for a higher level; want a LevelError", i, err)
			}
			if got := levelErr.Levels.Region; got != store.FeatureLevel {
				t.Errorf("node %d reports the region's level as %d; want %d", i, got, store.FeatureLevel)
			}
			if want := "older builds: n1, n2, n3"; !strings.Contains(err.Error(), want) {
				t.Errorf("node %d returned %q; want it to contain %q", i, err, want)
			}
		}
	})
}

func TestRegionIsCreatedAtTheNewestLevel(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n := clustertest.New(t, clustertest.Options{Nodes: 1}).Node(0)
		if level, err := n.MadeWithLevel(); err != nil || level != store.FeatureLevel {
			t.Errorf("the region is made with level %d, %v; want FeatureLevel and no error", level, err)
		}
	})
}
