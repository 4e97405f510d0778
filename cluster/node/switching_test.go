package node_test

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/keys"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/must"
)

// addBadVersion adds a key version whose material cannot be unwrapped. It leaves the second half of the rotation,
// making that version primary, to the leader.
func addBadVersion(ctx context.Context, t *testing.T, n *node.Node, key crypto.KeyID) crypto.VersionID {
	t.Helper()
	primary, err := primaryOn(ctx, n, key)
	must.OK(t, err)
	place := crypto.MaterialBinding(regionName, key, crypto.NewVersionID(), crypto.AlgorithmXAES256GCM)
	wrapped, err := clustertest.NewVersion(n, place)
	must.OK(t, err)
	wrapped[len(wrapped)-1] ^= 1
	command := keys.AddVersion(&store.Key{PrimaryVersion: primary}, keys.NewVersion{Place: place, Wrapped: wrapped})
	must.OK(t, clustertest.ResultError(n.Propose(ctx, command)))
	return place.VersionID
}

// An enabled and a disabled key each get a new version whose material cannot be unwrapped. Such a version must never
// become primary. The leader replaces it with a good version, although for the disabled key it waits until that key is
// enabled again. Meanwhile the leader keeps rotating other keys.
func TestBadMaterialIsReplaced(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			c.Timing.Hold, c.Metrics = 2*time.Second, registry
		}})
		ctx, n := within(t, time.Minute), r.Node(0)
		var keys, primaries = [2]crypto.KeyID{}, [2]crypto.VersionID{}
		for i := range keys {
			var err error
			keys[i], err = clustertest.CreateKey(ctx, n, regionName)
			must.OK(t, err)
			primaries[i], err = primaryOn(ctx, n, keys[i])
			must.OK(t, err)
		}
		used, disabled := keys[0], keys[1]
		bad, badOfDisabled := addBadVersion(ctx, t, n, used), addBadVersion(ctx, t, n, disabled)
		must.OK(t, clustertest.ResultError(n.Propose(ctx, clustertest.Disable(disabled))))
		waitFor(t, func() bool { return gather(t, registry)["meridian_cluster_versions_waiting"] == 2 })
		if now, err := primaryOn(ctx, n, used); err != nil || now != primaries[0] {
			t.Errorf("primary version %s, %v; want %s", now, err, primaries[0])
		}

		isReplaced := func(key crypto.KeyID, bad crypto.VersionID) (replaced bool) {
			must.OK(t, n.Read(ctx, func(v *store.View) error {
				k, err := v.Key(key)
				if err != nil {
					return err
				}
				if k.PrimaryVersion == bad {
					t.Fatal("the corrupt version became primary")
				}
				_, err = v.Version(key, bad)
				replaced = err == store.ErrVersionNotFound && k.NextVersion.IsZero() && k.Versions == 2
				return nil
			}))
			return replaced
		}
		// The enabled key gets a good version.
		waitFor(t, func() bool { return isReplaced(used, bad) })
		if now, err := primaryOn(ctx, n, used); err != nil || now == primaries[0] {
			t.Errorf("primary version %s, %v; want another", now, err)
		}
		if s, _, err := sealOn(ctx, n, used); err != nil || openOn(ctx, n, used, s) != nil {
			t.Errorf("the key cannot be used: %v", err)
		}

		// Other keys rotate, while the disabled key keeps its bad version.
		// Each rotation takes another run of the leader's background job, which also retries the bad version.
		for range 2 {
			good, err := clustertest.CreateKey(ctx, n, regionName)
			must.OK(t, err)
			version, err := addVersion(ctx, n, good)
			must.OK(t, err)
			waitFor(t, func() bool {
				now, err := primaryOn(ctx, n, good)
				return err == nil && now == version
			})
		}
		if isReplaced(disabled, badOfDisabled) {
			t.Error("the disabled key got new material")
		}
		// Retries of a bad version must not count it again.
		if figures := gather(t, registry); figures["meridian_cluster_bad_versions_total"] != 2 {
			t.Errorf("%v bad versions counted, want 2", figures["meridian_cluster_bad_versions_total"])
		}

		// Once that key is enabled, it gets a good version too.
		must.OK(t, clustertest.ResultError(n.Propose(ctx, clustertest.Enable(disabled))))
		waitFor(t, func() bool { return isReplaced(disabled, badOfDisabled) })
		waitFor(t, func() bool { return gather(t, registry)["meridian_cluster_versions_waiting"] == 0 })
	})
}
