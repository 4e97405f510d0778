package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"meridian/cluster"
	"meridian/cluster/clustertest"
	"meridian/store"
)

// TestNeedLevel asks a node for a feature level that its region has, and for one
// that no build knows yet.
func TestNeedLevel(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		for i := range r.Len() {
			n := r.Node(i)
			if err := n.NeedLevel(t.Context(), store.FeatureLevel); err != nil {
				t.Errorf("%s refuses what the region has: %v", n.Status().NodeID, err)
			}
			err := n.NeedLevel(t.Context(), store.FeatureLevel+1)
			if refused := new(cluster.LevelError); !errors.As(err, &refused) || refused.Levels.Region != store.FeatureLevel || !strings.Contains(err.Error(), "older builds: n1, n2, n3") {
				t.Errorf("%s answers %v; want an error of type %T, refused.Levels.Region = FeatureLevel and an error "+
					`that contains "older builds: n1, n2, n3"`, n.Status().NodeID, err, refused)
			}
		}
	})
}

// TestRegionIsMadeAtTheFirstLevel looks at the command that makes a region: it is applied before anybody knows which builds
// the nodes run.
func TestRegionIsMadeAtTheFirstLevel(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n := clustertest.New(t, clustertest.Options{Nodes: 1}).Node(0)
		if level, err := n.MadeWithLevel(); err != nil || level != store.FirstFeatureLevel {
			t.Errorf("the region is made with level %d, %v; want FirstFeatureLevel and no error", level, err)
		}
	})
}
