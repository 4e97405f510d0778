// These tests cover keys and users in several regions: trusted regions, replicas and pairs. The files pairsim_* hold the
// simulation of paired regions; start with pairsim_world_test.go.
package pairs_test

import (
	"testing"

	"meridian/cluster/api/tests/apitest"
)

type params = apitest.Params

func TestMain(m *testing.M) { apitest.Main(m, apitest.PairsSuite) }
