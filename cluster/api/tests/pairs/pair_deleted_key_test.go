package pairs_test

import (
	"testing"
	"time"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// The partner's ciphertext under a key that was deleted here fails like this region's own. Under a key that this region
// never had, or after the pair has ended, the error still sends the caller to the other region.
func TestPartnersCiphertextUnderDeletedKey(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	here := f.Partner
	there := f.Lost
	encryptInPartner := func(id string) params {
		r := there.OK(t, "Encrypt", params{"KeyId": id, "Plaintext": "aGVsbG8="})
		return params{"CiphertextBlob": r.Text("CiphertextBlob")}
	}
	paired := encryptInPartner(f.Paired)
	local := encryptInPartner(there.NewKeyWithAlias(t, "alias/own", params{"Local": "true"}))
	here.OK(t, "ScheduleKeyDeletion", params{"KeyId": f.Paired, "PendingWindowInDays": "7", "Scope": "region"})
	advance(f, 8*24*time.Hour)
	id, _ := crypto.ParseKeyID(f.Paired)
	destroy := &storepb.DestroyKeys{KeyIds: [][]byte{id[:]}}
	here.ApplyAll(t, []*storepb.Command{{Body: &storepb.Command_DestroyKeys{DestroyKeys: destroy}}})

	here.Fails(t, protocol.CodeForbiddenKeyNotFound, "Decrypt", paired)
	here.Fails(t, protocol.CodeForbiddenKeyNotFound, "ReEncrypt", apitest.With(paired, "DestinationKeyId", f.Local))
	here.Fails(t, protocol.CodeInvalidParameterWrongRegion, "Decrypt", local)
	unpair(t, f, here)
	here.Fails(t, protocol.CodeInvalidParameterWrongRegion, "Decrypt", paired)
}
