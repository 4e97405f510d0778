package api

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

// When region b is removed from a key's replicas, it keeps its copy of the key. A key that is pending deletion can be
// replicated to region b only if that region has such a leftover copy. The first ReplicateKey call that reuses the copy
// responds with Returned=true.
func TestKeyThatIsPendingDeletionIsAddedOnlyWhereACopyExists(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	a.ok(t, "RemoveKeyReplica", params{"KeyId": key, "Region": regionB})
	local := a.newKey(t)
	for _, id := range []string{key, local} {
		a.ok(t, "ScheduleKeyDeletion", params{"KeyId": id, "PendingWindowInDays": "7"})
	}
	a.fails(t, protocol.CodeRejectedPendingDeletion, "ReplicateKey", params{"KeyId": local, "Region": regionB})
	added := a.ok(t, "ReplicateKey", params{"KeyId": key, "Region": regionB})
	says(t, added, `"KeyState":"PendingDeletion"`, `"Returned":true`)
	says(t, a.ok(t, "ReplicateKey", params{"KeyId": key, "Region": regionB}), `"Returned":false`)
}

// Two keys are deleted in region a. One of them once had a replica in region b, which kept its copy when the replica
// was removed. ListRemainingCopies must list only that key.
func TestListRemainingCopies(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	a.ok(t, "RemoveKeyReplica", params{"KeyId": key, "Region": regionB})
	deleted := []string{key, a.newKey(t)}
	for _, id := range deleted {
		a.ok(t, "ScheduleKeyDeletion", params{"KeyId": id, "PendingWindowInDays": "7"})
	}
	a.clock.advance(7 * 24 * time.Hour)
	b.clock.advance(7 * 24 * time.Hour)
	for _, id := range deleted {
		a.destroy(t, id)
	}
	inB := params{"Region": regionB}
	says(t, a.ok(t, "ListRemainingCopies", inB),
		`"Keys":{"Key":[{"KeyId":"`+key+`","KeyState":"Enabled","PrimaryRegion":"`+regionA+`"}]},"Marker":""`)
	a.fails(t, protocol.CodeInvalidParameter, "ListRemainingCopies", with(inB, "Marker", "x"))
	a.fails(t, protocol.CodeRejectedReplication, "ListRemainingCopies", params{"Region": "elsewhere"})
}

// After a restore from an older backup, key material may have to be imported again, and then gets a new version id.
// Ciphertexts with the old version id must still decrypt. A ciphertext must not decrypt if it was made with other
// material, or if the version id in its header was altered.
func TestImportedKeyDecryptsCiphertextsOfAnEarlierImport(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.importedKey(t)
	blob, err := crypto.ParseBlob(unb64(t, h.encrypt(t, key, "x")))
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
		return params{"CiphertextBlob": b64(string(raw))}
	}
	wantTexts(t, h.ok(t, "Decrypt", sealWith(testMaterial)), "Plaintext", b64("old"))
	h.fails(t, protocol.CodeInvalidParameter, "Decrypt", sealWith(strings.Repeat("y", len(testMaterial))))

	original := string(unb64(t, h.encrypt(t, key, "x")))
	relabelled := strings.Replace(original, string(blob.VersionID[:]), string(earlier.VersionID[:]), 1)
	h.fails(t, protocol.CodeInvalidParameter, "Decrypt", params{"CiphertextBlob": b64(relabelled)})
}
