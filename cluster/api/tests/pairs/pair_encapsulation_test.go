package pairs_test

import (
	"testing"

	"meridian/cluster/api/tests/apitest"
)

func TestThePartnerDecapsulates(t *testing.T) {
	w := newPairedWorld(t, 0)
	learnPartnerLevel(t, w.a.Harness)
	key := apitest.EncapsulationFixture(t, w.a.Harness)
	w.settle()
	sent := w.a.OK(t, "Encapsulate", key)
	received := w.b.OK(t, "Decapsulate", apitest.With(key, "CiphertextBlob", sent.Text("CiphertextBlob")))
	received.Has(t, params{"SharedSecret": sent.Text("SharedSecret")})
}
