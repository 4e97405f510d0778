package pairs_test

import (
	"testing"
	"time"

	"meridian/cluster/api/tests/apitest"
)

// Each region counts only its own uses, so neither may report that a paired key was never used, or is idle.
func TestLastUsageOfAPairedKeyIsNeverEmptyOrOld(t *testing.T) {
	w := newPairedWorld(t, 0)
	key := w.a.NewKey(t)
	w.settle()
	w.b.Encrypt(t, key, "AA==")
	request := apitest.Fields{"KeyId": key}
	apitest.Says(t, w.b.OkAWS(t, "GetKeyLastUsage", request), `"Timestamp":`)
	apitest.Says(t, w.a.FailsAWS(t, apitest.AWSUnsupported, "GetKeyLastUsage", request), "another region may have used it")

	w.b.Clock.Advance(59 * time.Minute)
	apitest.Says(t, w.b.OkAWS(t, "GetKeyLastUsage", request), `"Timestamp":`)
	w.b.Clock.Advance(2 * time.Minute)
	apitest.Says(t, w.b.FailsAWS(t, apitest.AWSUnsupported, "GetKeyLastUsage", request), "no use of it in the last hour")
}
