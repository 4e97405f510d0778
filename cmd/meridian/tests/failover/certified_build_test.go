//go:build faults && upgrade

package failover

import (
	"flag"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clitest"
)

var certifiedBinary = flag.String("certified", "", "this checkout's meridian binary, built with GOFIPS140=certified")

// The certified FIPS module has no ML-DSA. A partner with that build must still store such a key with all its versions,
// and both regions must warn. The key works there once the partner runs a default build.
func TestCertifiedBuildKeepsKeysThatItCannotUse(t *testing.T) {
	if *certifiedBinary == "" {
		t.Fatal("-certified must name a binary that was built with GOFIPS140=certified")
	}
	r, own, certified := startWithOtherBuild(t, *certifiedBinary)
	o := &operator{t: t, regionsFile: r.RegionsFile()}
	key := o.run(own, "key", "create", "--spec", "ML_DSA_65", "--quiet")
	o.run(own, "region", "pair", o.regionsFile)
	o.run(own, "key", "rotate", key)
	for _, region := range r.Layout.Regions {
		c := r.Client(region)
		warns := func() bool {
			status := pairStatus(t, c)
			return status.IsReady() && status.UnusableKeys == 1
		}
		if !clitest.Eventually(warns) {
			t.Errorf("%s reports %+v; want a ready pair with one unusable key", region.ID, pairStatus(t, c))
		}
	}
	if status := o.run(certified, "status"); !strings.Contains(status, "stores but cannot use 1 key") {
		t.Errorf("the status of %s does not warn of the key:\n%s", certified.ID, status)
	}

	restartWithThisBuild(r, certified, o.run(certified, "key", "create", "--quiet"))
	o.wantSignatureVerifies(key, certified, own)
}
