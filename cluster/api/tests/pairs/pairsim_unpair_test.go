package pairs_test

import (
	"fmt"
	"slices"
	"testing"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// After two regions are unpaired, a background job marks each key as unpaired. A change of a key's state must have the
// same result whether it is made before or after that job has run. The test tries each of laterChanges on keys that
// have gone through each of earlierChanges, both in the region that owns the keys and in the other.
func TestStateChangesDoNotDependOnTheProgressOfAnUnpair(t *testing.T) {
	type change func(*simRegion, *simKey) apitest.Reply
	earlierChanges := map[string]change{
		"enabled":       func(r *simRegion, k *simKey) apitest.Reply { return r.w.a.enableKey(k) },
		"disabled":      (*simRegion).disableKey,
		"disabled here": (*simRegion).disableCopy,
		"deleted":       func(r *simRegion, k *simKey) apitest.Reply { return r.w.a.deleteKey(k) },
	}
	laterChanges := map[string]change{
		"enable":  (*simRegion).enableKey,
		"disable": (*simRegion).disableKey,
		"delete":  (*simRegion).deleteKey,
		"cancel":  (*simRegion).cancelDeletion,
	}
	for i, role := range []string{"home", "follower"} {
		for state, earlier := range earlierChanges {
			t.Run(role+"/"+state, func(t *testing.T) {
				w := newPairedWorld(t, 0)
				r := w.regions()[i]
				// The keys in the first map are changed before the background job has run, and those in the second
				// afterwards.
				early := map[string]*simKey{}
				late := map[string]*simKey{}
				for name := range laterChanges {
					early[name] = w.a.createKey(false)
					late[name] = w.a.createKey(false)
				}
				for _, k := range w.keys {
					w.succeeds(earlier(r, k))
				}
				w.succeeds(r.changePair(protocol.ActionUnpairRegion))
				stateOf := func(k *simKey) string {
					return r.OK(t, "DescribeKey", params{"KeyId": k.id}).Text("KeyMetadata.KeyState")
				}
				results := map[*simKey]string{}
				for _, keys := range []map[string]*simKey{early, late} {
					for name, k := range keys {
						code := laterChanges[name](r, k).Code
						results[k] = fmt.Sprintf("code %q, %s", code, stateOf(k))
					}
					w.settle()
				}
				for name := range laterChanges {
					got := results[early[name]] + ", then " + stateOf(early[name])
					want := results[late[name]] + ", then " + stateOf(late[name])
					if got != want {
						t.Errorf("%s directly after the unpair: %s; want %s", name, got, want)
					}
				}
			})
		}
	}
}

// After two regions are unpaired, a background job marks the keys as unpaired in batches. Even before that job has run,
// deleting a key in all its regions (Scope=all) must spare the former partner's copy. Adding the former partner as an
// ordinary replica is rejected until the job is done, and works afterwards.
func TestChangesOfReplicasOutlastTheBatchesOfAnUnpair(t *testing.T) {
	w := newPairedWorld(t, 0)
	deleted := w.a.createKey(false)
	replicated := w.a.createKey(false)
	w.succeeds(w.a.changePair(protocol.ActionUnpairRegion))

	w.succeeds(w.a.scheduleDeletion(deleted, params{"Scope": "all"}))
	if !w.b.setPrimary(replicated, w.a) {
		t.Fatal("the former partner's copy cannot follow")
	}
	replica := params{"KeyId": replicated.id, "Region": w.b.ID}
	if got := w.a.write(protocol.ActionReplicateKey, replica); got.Code != protocol.CodeRejectedReplication {
		t.Errorf("adding a replica that the key's batch would remove returns %s, want a rejection", got.Raw)
	}
	w.settle()
	w.succeeds(w.a.write(protocol.ActionReplicateKey, replica))

	if !isKept(w.b.findKey(deleted)) {
		t.Error("a global deletion has reached the former partner's own copy")
	}
	for _, r := range w.regions() {
		got := r.findKey(replicated).Replication
		if got.PrimaryRegion != w.a.ID || !slices.Contains(got.Regions, w.b.ID) {
			t.Errorf("%s has %v, want a key of %s with a replica in %s", r.ID, got, w.a.ID, w.b.ID)
		}
	}
}
