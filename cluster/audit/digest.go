package audit

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"hash"

	"meridian/cluster/audit/auditlog"
	"meridian/crypto"
)

// digestBytes is how much of an HMAC a line has.
const digestBytes = 15

// digestKey makes the digests of the values of encryption contexts: HMAC-SHA-256 of the pair as a blob encodes it. They are the same
// on all nodes of a region, and tell nothing to whoever has no keyring but which are equal.
type digestKey crypto.Secret

func (k *digestKey) newMAC() hash.Hash { return hmac.New(sha256.New, *k) }

func appendDigest(b []byte, mac hash.Hash, room *[sha256.Size]byte, pair []byte) []byte {
	mac.Reset()
	mac.Write(pair)
	return base64.RawURLEncoding.AppendEncode(b, mac.Sum(room[:0])[:digestBytes])
}

// WantContext narrows a filter to the lines that have all pairs of a context. Error: [trail.ErrSealed].
func (r *Recorder) WantContext(f *Filter, context crypto.Context) error {
	k := r.keys()
	if k == nil {
		return auditlog.ErrSealed
	}
	mac := k.digests.newMAC()
	for name, pair := range context.Encoded() {
		value := `:"` + string(appendDigest(nil, mac, new([sha256.Size]byte), pair)) + `"`
		// Earlier releases did not shorten names.
		f.Want(string(auditlog.Quote(nil, Shorten(name, MaxNameBytes)))+value, string(auditlog.Quote(nil, name))+value)
	}
	return nil
}
