package api

import (
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// The partner's ciphertext under a key that was deleted here fails like this region's own. Under a key that this region
// never had, or after the pair has ended, the error still sends the caller to the other region.
func TestPartnersCiphertextUnderDeletedKey(t *testing.T) {
	f := newFailoverFixture(t)
	here := f.partner
	there := f.lost
	encryptInPartner := func(id string) params {
		r := there.ok(t, "Encrypt", params{"KeyId": id, "Plaintext": "aGVsbG8="})
		return params{"CiphertextBlob": r.text("CiphertextBlob")}
	}
	paired := encryptInPartner(f.paired)
	local := encryptInPartner(there.newKeyWithAlias(t, "alias/own", params{"Local": "true"}))
	here.ok(t, "ScheduleKeyDeletion", params{"KeyId": f.paired, "PendingWindowInDays": "7", "Scope": "region"})
	f.advance(8 * 24 * time.Hour)
	id, _ := crypto.ParseKeyID(f.paired)
	destroy := &storepb.DestroyKeys{KeyIds: [][]byte{id[:]}}
	here.applyAll(t, []*storepb.Command{{Body: &storepb.Command_DestroyKeys{DestroyKeys: destroy}}})

	here.fails(t, protocol.CodeForbiddenKeyNotFound, "Decrypt", paired)
	here.fails(t, protocol.CodeForbiddenKeyNotFound, "ReEncrypt", with(paired, "DestinationKeyId", f.local))
	here.fails(t, protocol.CodeInvalidParameterWrongRegion, "Decrypt", local)
	f.unpair(t, here)
	here.fails(t, protocol.CodeInvalidParameterWrongRegion, "Decrypt", paired)
}
