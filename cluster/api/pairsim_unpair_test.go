package api

import (
	"fmt"
	"testing"

	"meridian/cluster/api/protocol"
)

// The leader releases the keys of an ended pair in batches. A change must have the same result before and after that.
func TestStateChangesDoNotDependOnTheProgressOfAnUnpair(t *testing.T) {
	type change func(*simRegion, *simKey) reply
	earlierChanges := map[string]change{
		"enabled":       func(r *simRegion, k *simKey) reply { return r.w.a.enableKey(k) },
		"disabled":      (*simRegion).disableKey,
		"disabled here": (*simRegion).disableCopy,
		"deleted":       func(r *simRegion, k *simKey) reply { return r.w.a.deleteKey(k) },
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
					return r.ok(t, "DescribeKey", params{"KeyId": k.id}).text("KeyMetadata.KeyState")
				}
				results := map[*simKey]string{}
				for _, keys := range []map[string]*simKey{early, late} {
					for name, k := range keys {
						code := laterChanges[name](r, k).code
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
