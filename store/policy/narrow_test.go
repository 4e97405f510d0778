package policy

import (
	"math/rand/v2"
	"testing"

	"meridian/store/storetest/tier"
)

func TestNarrowedPolicyDecidesAlikeForEveryContext(t *testing.T) {
	tier.Slow(t)
	d := dice{rand.New(rand.NewPCG(3, 4))}
	dependent := 0
	for range 2000 {
		a := d.policy(t, false)
		b := d.policy(t, false)
		key := d.policy(t, true)
		policies := []*Policy{a.compiled, b.compiled}
		r, _ := d.request()
		r.DecryptAction = d.of("", ActionDecrypt)
		r.NamedOnly = d.IntN(4) == 0
		narrowed := Narrow(r, policies, key.compiled)
		first := Allowed(r, policies, key.compiled)
		for range 8 {
			other, _ := d.request()
			r.Context = other.Context
			want := Allowed(r, policies, key.compiled)
			if Allowed(r, nil, narrowed) != want || want != first && !narrowed.ReadsContext() {
				t.Fatalf("%+v: want allowed = %t, as against %t for the first context\n%s\n%s\n%s",
					r, want, first, a.text, b.text, key.text)
			}
			if want != first {
				dependent++
			}
		}
	}
	if dependent < 100 {
		t.Errorf("only %d decisions depended on the context", dependent)
	}
}
