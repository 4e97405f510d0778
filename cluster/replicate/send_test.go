package replicate

import (
	"testing"

	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// Region a reads a key's state in order to replicate the key to region b. Each case then changes something. Before
// region a sends the key material, it must read the state again, and send the material only if that is still allowed.
func TestMaterialIsSentOnlyIfTheKeyStillAllowsIt(t *testing.T) {
	const (
		noReplica  = "b is no longer a replica of a key whose primary region is a"
		noMaterial = "a does not have the key material that b lacks"
	)
	tests := []struct {
		name   string
		change func(a *region, id []byte)
		want   string
	}{
		{"nothing changes", func(*region, []byte) {}, ""},
		{"the replica is removed", func(a *region, id []byte) {
			a.mustApply(&storepb.RemoveReplica{KeyId: id, Region: "b"})
		}, noReplica},
		{"the sender follows another region", func(a *region, id []byte) {
			a.mustApply(&storepb.SetPrimaryRegion{KeyId: id, Region: "b"})
		}, noReplica},
		{"the material is deleted", func(a *region, id []byte) {
			a.mustApply(&storepb.DeleteKeyMaterial{KeyId: id})
		}, noMaterial},
		{"the replica asks for an unknown version", func(a *region, _ []byte) {
			a.w.respondWith(&storepb.SyncResponse{Keys: []*storepb.KeyReport{{MissingVersions: [][]byte{randomID()}}}})
		}, noMaterial},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			withLinkedRegions(t, func(w *world, a, _ *region) {
				id := a.newKey(imported)
				a.mustApply(&storepb.AddReplica{KeyId: id[:], Region: "b"})
				k := must.Get(a.snapshotOf(a.ctx, id))
				test.change(a, id[:])

				outcome := a.ask(a.ctx, []string{"b"}, k, modeSync)[0]
				wantRejection(w.t, outcome.Err, test.want)
				wasSent := false
				for _, m := range w.takeSent() {
					wasSent = wasSent || len(m.decoded().SealedMaterial) > 0
				}
				if want := test.want == ""; wasSent != want {
					w.t.Errorf("key material was sent: %t, want %t", wasSent, want)
				}
			})
		})
	}
}
