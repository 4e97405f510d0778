package crypt

import (
	"bytes"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store"
)

// faulty is a cipher that simulates a memory error: one bit of the data key is wrong while it is encrypted. A type
// outside package crypto cannot override the encryption itself, so this one acts in its method Algorithm, which an
// import calls three times. The first call is for the ciphertext's header. The second precedes the encryption, and
// flips the bit. The third precedes the decryption, and restores the bit.
type faulty struct {
	crypto.Cipher
	calls   int
	dataKey []byte
}

func (f *faulty) Algorithm() crypto.Algorithm {
	f.calls++
	if f.calls == 2 || f.calls == 3 {
		f.dataKey[0] ^= 1
	}
	return f.Cipher.Algorithm()
}

// In a migration, both regions return a tag (an HMAC) of each data key, and the client compares the two. The importing
// region must compute its tag by decrypting the new ciphertext, and not from its input. Here a bit flips during the
// encryption, so the tag must be that of the corrupted data key. The client would then discard the ciphertext.
func TestImportComputesItsTagFromTheNewCiphertext(t *testing.T) {
	dataKey := []byte("a data key of 32 bytes, as it is")
	corrupted := bytes.Clone(dataKey)
	corrupted[0] ^= 1
	cipher, err := crypto.NewXAES(crypto.NewMaterial(crypto.AlgorithmXAES256GCM))
	if err != nil {
		t.Fatal(err)
	}
	id := crypto.KeyID{1}
	tagKey := crypto.NewTagKey()
	key := &store.Key{ID: id, PrimaryVersion: crypto.NewVersionID()}
	service := actions.NewService(actions.Config{RegionID: "cn-test-1"}, actions.Peers{})
	service.Drain() // stops generating key pairs in the background, which the test does not need
	cc := service.NewCall(new(wire.Response)).Crypto
	cc.Action, _ = actions.NewTable([]actions.Action{importDataKeysAction}).Lookup(protocol.MeridianVersion, protocol.ActionImportDataKeys)
	// Root is authorized without reading the store, which this test does not have.
	cc.Identity = &access.Identity{Principal: access.Principal{Kind: access.KindRoot}}
	b := &batchCall{
		CryptoCall: cc, counts: rowCounts{}, buffer: make([]byte, 0, protocol.MaxPlaintextBytes), tags: crypto.NewDataKeyTags(tagKey),
		ciphers: map[versionCacheKey]cachedCipher{{key: id}: {key: key, cipher: &faulty{Cipher: cipher, dataKey: dataKey}}},
	}
	const row = 3
	var none crypto.Context
	if rejection, err := b.importRow(row, id, none.Canonical(), dataKey); rejection != nil || err != nil {
		t.Fatalf("importRow returned the rejection %+v and the error %v; want neither", rejection, err)
	}
	r := rows.NewReader(b.Response.Bytes())
	tag, rowErr := r.Outcome()
	raw := r.Bytes()
	blob, err := crypto.ParseBlob(raw)
	if rowErr != nil || r.Err() != nil || err != nil {
		t.Fatalf("got the row error %+v, the read error %v and the parse error %v; want none", rowErr, r.Err(), err)
	}
	if r.More() {
		t.Fatal("the response has more than one row")
	}
	if got, err := blob.Open(nil, cipher, none); err != nil || !bytes.Equal(got, corrupted) || bytes.Equal(got, dataKey) {
		t.Fatalf("the fault was not injected: the ciphertext decrypts to %q, %v; want %q", got, err, corrupted)
	}
	tags := crypto.NewDataKeyTags(tagKey)
	if !bytes.Equal(tag, tags.Append(nil, row, corrupted)) || bytes.Equal(tag, tags.Append(nil, row, dataKey)) {
		t.Error("the tag is not that of the data key in the new ciphertext")
	}
}
