package pairs_test

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// When region b is removed from a key's replicas, it keeps its copy of the key. A key that is pending deletion can be
// replicated to region b only if that region has such a leftover copy. The first ReplicateKey call that reuses the copy
// responds with Returned=true.
func TestKeyThatIsPendingDeletionIsAddedOnlyWhereACopyExists(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	a.OK(t, "RemoveKeyReplica", params{"KeyId": key, "Region": apitest.RegionB})
	local := a.NewKey(t)
	for _, id := range []string{key, local} {
		a.OK(t, "ScheduleKeyDeletion", params{"KeyId": id, "PendingWindowInDays": "7"})
	}
	a.Fails(t, protocol.CodeRejectedPendingDeletion, "ReplicateKey", params{"KeyId": local, "Region": apitest.RegionB})
	added := a.OK(t, "ReplicateKey", params{"KeyId": key, "Region": apitest.RegionB})
	apitest.Says(t, added, `"KeyState":"PendingDeletion"`, `"Returned":true`)
	apitest.Says(t, a.OK(t, "ReplicateKey", params{"KeyId": key, "Region": apitest.RegionB}), `"Returned":false`)
}

// Two keys are deleted in region a. One of them once had a replica in region b, which kept its copy when the replica
// was removed. ListRemainingCopies must list only that key.
func TestListRemainingCopies(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	a.OK(t, "RemoveKeyReplica", params{"KeyId": key, "Region": apitest.RegionB})
	deleted := []string{key, a.NewKey(t)}
	for _, id := range deleted {
		a.OK(t, "ScheduleKeyDeletion", params{"KeyId": id, "PendingWindowInDays": "7"})
	}
	a.Clock.Advance(7 * 24 * time.Hour)
	b.Clock.Advance(7 * 24 * time.Hour)
	for _, id := range deleted {
		a.Destroy(t, id)
	}
	inB := params{"Region": apitest.RegionB}
	apitest.Says(t, a.OK(t, "ListRemainingCopies", inB),
		`"Keys":{"Key":[{"KeyId":"`+key+`","KeyState":"Enabled","PrimaryRegion":"`+apitest.RegionA+`"}]},"Marker":""`)
	a.Fails(t, protocol.CodeInvalidParameter, "ListRemainingCopies", apitest.With(inB, "Marker", "x"))
	a.Fails(t, protocol.CodeRejectedReplication, "ListRemainingCopies", params{"Region": "elsewhere"})
}

// After a restore from an older backup, key material may have to be imported again, and then gets a new version id.
// Ciphertexts with the old version id must still decrypt. A ciphertext must not decrypt if it was made with other
// material, or if the version id in its header was altered.
func TestImportedKeyDecryptsCiphertextsOfAnEarlierImport(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.ImportedKey(t)
	blob, err := crypto.ParseBlob(apitest.Unb64(t, h.Encrypt(t, key, "x")))
	if err != nil {
		t.Fatal(err)
	}
	earlier := blob.Header
	earlier.VersionID = crypto.NewVersionID()
	sealWith := func(material string) params {
		cipher, err := crypto.NewCipher(earlier.Algorithm, []byte(material))
		if err != nil {
			t.Fatal(err)
		}
		raw, err := crypto.SealBlob(nil, cipher, earlier, crypto.Context{}, []byte("old"))
		if err != nil {
			t.Fatal(err)
		}
		return params{"CiphertextBlob": apitest.B64(string(raw))}
	}
	apitest.WantTexts(t, h.OK(t, "Decrypt", sealWith(apitest.Material)), "Plaintext", apitest.B64("old"))
	h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", sealWith(strings.Repeat("y", len(apitest.Material))))

	original := string(apitest.Unb64(t, h.Encrypt(t, key, "x")))
	relabelled := strings.Replace(original, string(blob.VersionID[:]), string(earlier.VersionID[:]), 1)
	h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", params{"CiphertextBlob": apitest.B64(relabelled)})
}
