package pairs_test

import (
	"testing"

	"meridian/cluster/api/tests/apitest"
	"meridian/crypto"
)

// An imported private key is replicated to the partner region, and signs there even after a restore. The key's material
// is then deleted. Restoring an older backup must not bring the material back, because the restore reapplies later
// deletions from the region's revocation list.
func TestImportedKeyPairIsReplicatedAndStaysDeletedAfterARestore(t *testing.T) {
	w := newPairedWorld(t, 0)
	learnPartnerLevel(t, w.a.Harness)
	key := w.a.NewExternalKey(t, "EC_P256")
	material, public := apitest.NewForeignPair(t, "EC_P256")
	w.a.OK(t, "ImportKeyMaterial", w.a.KeyWrapParams(t, key, material))
	w.settle()
	w.b.WantSigner(t, key, public)

	// Region b is restored from a backup. It takes over from its partner, and still signs with the key.
	backup := w.b.backUp()
	w.b.restore(backup, true)
	w.b.takeOver()
	w.b.WantSigner(t, key, public)

	// Region b deletes the material, and is restored from the same backup. The restore reapplies that deletion from the
	// revocation list, so the material must stay deleted.
	w.b.OK(t, "DeleteKeyMaterial", params{"KeyId": key})
	w.b.writeList()
	w.b.restore(backup, true)
	w.b.FailsAWS(t, apitest.AWSInvalidState, "GetPublicKey", apitest.Fields{"KeyId": key})
}

// learnPartnerLevel makes the region ask its partner for its feature level, as the leader does in the background.
func learnPartnerLevel(t *testing.T, h *apitest.Harness) {
	t.Helper()
	if _, err := h.Server.Parts().Replication.NewPairInspector().Step(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestHMACAndNewerAsymmetricKeysWorkInThePartner(t *testing.T) {
	p := newPairedWorld(t, 0)
	mac := apitest.MacFixture(t, p.a.Harness)
	apitest.Says(t, p.b.OK(t, "VerifyMac", mac), `"Value":true`)
	apitest.Says(t, p.b.OK(t, apitest.OwnVerifyMac, mac), `"Valid":true`)
	agreement := apitest.MoreFixtures["DeriveSharedSecret"](t, p.a.Harness)
	apitest.Says(t, p.b.OK(t, "DeriveSharedSecret", agreement),
		p.a.OK(t, "DeriveSharedSecret", agreement).Text("SharedSecret"))
	for _, a := range []crypto.Algorithm{
		crypto.AlgorithmRSA4096, crypto.AlgorithmECP384, crypto.AlgorithmECP521, crypto.AlgorithmEd25519,
	} {
		key := p.a.NewKeyOf(t, a.Spec(), crypto.UsageSign)
		signing := apitest.WithSignedInput(params{"KeyId": key, "KeyVersionId": p.a.NewestVersion(t, key)},
			a.SignatureSchemes()[0])
		signature := p.b.OK(t, "AsymmetricSign", signing).Text("Value")
		apitest.Says(t, p.a.OK(t, "AsymmetricVerify", apitest.With(signing, "Value", signature)), `"Value":true`)
	}
	p.requireReady()
}
