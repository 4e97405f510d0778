package mutant

import (
	"strings"
	"testing"

	"meridian/store/storetest/tier"
)

// Plant builds code with a deliberate bug, for mutation testing. Each case plants one bug in a small program, whose
// output must then show that bug and no other. Bugs inside functions share one build and are selected with -ldflags. A
// changed constant needs a build of its own.
func TestPlantActivatesOneBug(t *testing.T) {
	tier.Slow(t)
	const dir = "cluster/node/clustertest/mutant/testdata/program"
	bugs := Set{
		"none":          nil,
		"constant":      {{dir, "constant = 1", "constant = 7"}, {dir, "return 2", "return 9"}},
		"label":         {{dir, "break loop", "continue loop"}},
		"two functions": {{dir, "sum *= 10", "sum++"}, {dir, "return 2", "return 8"}},
		"no result":     {{dir, "print(constant", "print(-constant"}},
	}
	for name, want := range map[string]string{
		"none":          "1 2 30",
		"constant":      "7 9 30",
		"label":         "1 2 70",
		"two functions": "1 8 4",
		"no result":     "-1 2 30",
	} {
		flags := bugs.Plant(t, name)
		out, err := flags.Go(t, "run", "meridian/"+dir).CombinedOutput()
		if err != nil || string(out) != want {
			t.Errorf("%s: the program prints %q (%v), want %q", name, out, err, want)
		}
		isShared := strings.Contains(strings.Join(flags, " "), "-ldflags")
		if isShared != (name != "constant") {
			t.Errorf("%s has the flags %q; want that only a changed constant is compiled on its own", name, flags)
		}
	}
}
