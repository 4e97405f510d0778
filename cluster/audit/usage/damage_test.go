package usage

import (
	"fmt"
	"os"
	"testing"

	"meridian/store/storetest/damage"
	"meridian/store/storetest/tier"
)

// The counts in a damaged file may be lost, but the counter must keep working.
func TestCountingContinuesAfterADamagedPage(t *testing.T) {
	r := newRegion(t, 1)
	n := r.nodes[0]
	count := func() {
		for i := range 100 {
			n.Count(key, v1, fmt.Sprint("user", i), 1, r.now)
		}
	}
	count()
	must(t, n.runExclusive(t.Context(), n.save))
	good, err := os.ReadFile(n.cfg.Path)
	must(t, err)
	lost := 0
	for seed := range uint64(tier.Size(1, 5)) {
		for d := range damage.Sweep(good, seed, 1) {
			damage.Replace(t, n.cfg.Path, good)
			d.Apply(t, n.cfg.Path)
			r.gather(Query{Key: &key})
			count()
			if n.runExclusive(t.Context(), n.save) != nil {
				lost++
			}
			if err := n.runExclusive(t.Context(), n.save); err != nil {
				t.Fatalf("%s: the second save returned %v; want no error", d.Name, err)
			}
		}
	}
	if lost == 0 {
		t.Error("no damage was found")
	}
}
